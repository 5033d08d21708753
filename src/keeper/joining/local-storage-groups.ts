// STORED(0.9): It remembered the groups only in localStorage, as a JSON list for each name. Such
// lists are imported, and then hold the current group. A cached page of that release would otherwise
// find none, and start an empty group.
import { swallow } from '../../base/debug.ts'
import { hasLocalStorage } from '../../base/local-storage.ts'

const PREFIX = 'tabkeeper:groups:'

/** Returns the text of each list by its group name, or none if localStorage is forbidden. */
export function localLists(): Map<string, string> {
  if (!hasLocalStorage()) return new Map()
  try {
    const keys = Object.keys(localStorage).filter((key) => key.startsWith(PREFIX))
    return new Map(keys.map((key) => [key.slice(PREFIX.length), localStorage.getItem(key) ?? '[]']))
  } catch (error) {
    swallow()(error)
    return new Map()
  }
}

/** Returns the entries of a list. Text that other code has overwritten contains none. */
export function parseList<Entry extends { readonly ensemble: string }>(text = '[]'): Entry[] {
  try {
    return JSON.parse(text).filter((entry: Entry | null) => typeof entry?.ensemble === 'string')
  } catch (error) {
    swallow()(error)
    return []
  }
}

/**
 * Replaces a list, unless its text differs from `imported`: another page has then written entries
 * that the next import needs.
 */
export function replaceList(name: string, imported: string | undefined, entries: readonly object[]): void {
  const key = PREFIX + name
  const text = entries.length === 0 ? undefined : JSON.stringify(entries)
  try {
    if (text === imported || (localStorage.getItem(key) ?? undefined) !== imported) return
    if (text === undefined) localStorage.removeItem(key)
    else localStorage.setItem(key, text)
  } catch (error) {
    // localStorage is full or forbidden, and IndexedDB has the groups.
    swallow()(error)
  }
}
