import type { EnsembleId } from '../../base/ids.ts'

/*
 * Notes that an ensemble may have members in other browsers. From then on its vote is of more use
 * at a signaling server than in this browser. The notes are in localStorage, so that all pages of
 * this browser have them.
 */

const noteOf = (ensemble: EnsembleId): string => `tabkeeper:${ensemble}:expects-others`
/** Also where the page may not use localStorage. */
const noted = new Set<EnsembleId>()

/** Is a member in another browser expected? */
export function expectsOthers(ensemble: EnsembleId): boolean {
  if (noted.has(ensemble)) return true
  try {
    if (localStorage.getItem(noteOf(ensemble)) === null) return false
    noted.add(ensemble)
    return true
  } catch {
    return false
  }
}

/** There is one, or an invitation was made. */
export function expectOthers(ensemble: EnsembleId): void {
  if (noted.has(ensemble)) return
  noted.add(ensemble)
  try {
    localStorage.setItem(noteOf(ensemble), '')
  } catch {
    // See above.
  }
}
