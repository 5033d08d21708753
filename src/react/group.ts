// Opens a provider's group, and opens it again when its secret changes. Each keeper of a group has
// a generation number. It is part of every hook's key, so that all hooks move to the new keeper.
import { useSyncExternalStore } from 'react'
import { type GroupOptions, Keeper } from '../index.ts'

/** These are indexed by the key of the provider's options. */
const generations = new Map<string, number>()
/** What this page's own `changeSecret` returns, or null if that call fails. */
const successors = new Map<string, Promise<Keeper | null>>()
const listeners = new Set<() => void>()

function subscribe(listener: () => void): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

export const useGeneration = (key: string): number =>
  useSyncExternalStore(
    subscribe,
    () => generations.get(key) ?? 0,
    () => 0,
  )

/** `released` aborts when no component uses the keeper any more. */
export async function openGroup(key: string, options: GroupOptions, released: AbortSignal): Promise<Keeper> {
  const inherited = successors.get(key)
  successors.delete(key)
  const keeper = (await inherited) ?? (await Keeper.openGroup(options))
  let successor: Promise<Keeper | null> | null = null
  // The provider adopts the keeper that `changeSecret` returns. Otherwise the page would have two.
  const changeSecret = keeper.changeSecret.bind(keeper)
  keeper.changeSecret = (change) => {
    const changed = changeSecret(change)
    // The caller gets the error.
    successor = changed.catch(() => {
      successor = null
      return null
    })
    return changed
  }
  keeper.addEventListener('notice', ({ detail }) => {
    if (detail.code === 'SecretChanged') successor ??= Promise.resolve(null)
  })
  keeper.onState(({ state }) => {
    if (state !== 'closed' || successor === null || released.aborted) return
    successors.set(key, successor)
    generations.set(key, (generations.get(key) ?? 0) + 1)
    for (const listener of listeners) listener()
  })
  return keeper
}
