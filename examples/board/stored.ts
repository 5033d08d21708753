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

function subscribe(listener: () => void): () => void {
  addEventListener('storage', listener)
  return () => removeEventListener('storage', listener)
}

export function useStored<T>(key: string, initial: T): T {
  const text = useSyncExternalStore(subscribe, () => JSON.stringify(read(key, initial)))
  return useMemo(() => JSON.parse(text), [text])
}
