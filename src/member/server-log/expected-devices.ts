import type { EnsembleId } from '../../base/ids.ts'
import { hasLocalStorage } from '../../base/local-storage.ts'

/*
 * Returns the localStorage key of a flag which records that an ensemble may have members in other
 * browsers. Once it is set, a signaling server that stores the log may become the ensemble's only
 * voter, so that any device can write while the others are off. The flag is in localStorage so that
 * all pages of this browser share it.
 */

const noteOf = (ensemble: EnsembleId): string => `tabkeeper:${ensemble}:expects-others`
/** The flags in memory. This is also the fallback if the page may not use localStorage. */
const noted = new Set<EnsembleId>()

/** Returns whether a member in another browser is expected. */
export function expectsOthers(ensemble: EnsembleId): boolean {
  if (noted.has(ensemble)) return true
  try {
    if (!hasLocalStorage() || localStorage.getItem(noteOf(ensemble)) === null) return false
    noted.add(ensemble)
    return true
  } catch {
    return false
  }
}

/** Sets the flag. Called when a member in another browser is seen, or an invitation is created. */
export function expectOthers(ensemble: EnsembleId): void {
  if (noted.has(ensemble)) return
  noted.add(ensemble)
  try {
    if (hasLocalStorage()) localStorage.setItem(noteOf(ensemble), '')
  } catch {
    // localStorage is unavailable, so only this page has the flag.
  }
}
