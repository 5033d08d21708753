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
      const distance = editDistance(asked, plain(candidate))
      if (distance >= least) continue
      best = name
      least = distance
    }
  }
  return best
}

/** Normalizes a name for comparison. */
const plain = (key: string): string => key.toLowerCase().replace(/[_-]/g, '').slice(0, 50)

/** The Levenshtein distance: how many letters must be changed, added or left out. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const changed = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(changed, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1))
    }
    row = next
  }
  return row[b.length] ?? 0
}
