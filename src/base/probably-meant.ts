import { distance } from 'fastest-levenshtein'

/**
 * Returns the option that an unknown key probably means, or null. The key must be within a few
 * edits of the option's name or of one of its wrong names.
 */
export function probablyMeant(key: string, known: Readonly<Record<string, string>>): string | null {
  const asked = plain(key)
  let best: string | null = null
  // `least` is the distance to beat. At first it allows one edit for every three letters.
  let least = Math.max(1, Math.floor(asked.length / 3)) + 1
  for (const [name, wrongNames] of Object.entries(known)) {
    for (const candidate of `${name} ${wrongNames}`.trimEnd().split(' ')) {
      const edits = distance(asked, plain(candidate))
      if (edits >= least) continue
      best = name
      least = edits
    }
  }
  return best
}

/** Normalizes a name for comparison. */
const plain = (key: string): string => key.toLowerCase().replace(/[_-]/g, '').slice(0, 50)
