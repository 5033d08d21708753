// What belongs to this browser and not to a board is in localStorage, which all its tabs follow.
import { useMemo, useSyncExternalStore } from 'react'

export function read<T>(key: string, initial: T): T {
  try {
    return JSON.parse(localStorage.getItem(key) ?? 'null') ?? initial
  } catch {
    // The browser forbids storage, which the provider reports.
    return initial
  }
}

export function write(key: string, value: unknown): void {
  localStorage.setItem(key, JSON.stringify(value))
  // The browser sends this event only to the other tabs.
  dispatchEvent(new Event('storage'))
}

export function remove(key: string): void {
  localStorage.removeItem(key)
  dispatchEvent(new Event('storage'))
}

/** Returns the rest of each key that starts with `prefix`, sorted. */
export const namesBelow = (prefix: string): string[] =>
  Object.keys(localStorage)
    .flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : []))
    .sort()

function subscribe(listener: () => void): () => void {
  addEventListener('storage', listener)
  return () => removeEventListener('storage', listener)
}

function useSnapshot<T>(get: () => T): T {
  const text = useSyncExternalStore(subscribe, () => JSON.stringify(get()))
  return useMemo(() => JSON.parse(text), [text])
}

export const useStored = <T>(key: string, initial: T): T => useSnapshot(() => read(key, initial))

/** Another tab may remove a key while it is listed. Its value is then null. */
export const useStoredBelow = <T>(prefix: string): (readonly [name: string, value: T | null])[] =>
  useSnapshot(() => namesBelow(prefix).map((name) => [name, read<T | null>(prefix + name, null)]))
