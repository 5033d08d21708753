// Connects components to sources, the external stores behind all hooks. A source runs a function
// `follow`, which publishes new state with `show`. A SourceMap shares sources by key, and runs each
// while it has users. A scope is the React context through which a KeeperProvider tells its hooks
// which keeper (connection to the ensemble) to use.
import { createContext, useCallback, useContext, useState, useSyncExternalStore } from 'react'
import { type Follower, type Source, SourceMap, type Standing, sourceOf } from '../stores/source.ts'
import { keeperOf, type Scope } from './open-keeper.ts'

export const ScopeContext = createContext<Scope | null>(null)

/** Returns the scope of the nearest provider. Throws if there is none. */
export function useScope(): Scope {
  const scope = useContext(ScopeContext)
  if (scope === null) throw new Error('The hooks of tabkeeper/react need a <KeeperProvider> above the component.')
  return scope
}

/**
 * The sources that all components share, so that components showing the same data subscribe once.
 */
export const sharedSources = new SourceMap()

/** Returns a SourceMap private to this hook call, for state that is not shared, such as a lock. */
export const useOwnSources = (): SourceMap => useState(() => new SourceMap())[0]

const nothing = (): void => undefined

/**
 * Returns `part` of a source's state, and re-renders the component when that part changes. The
 * source runs while the component is mounted. `key` identifies the source, and must change whenever
 * anything that `make` depends on changes. While it is null, no source runs.
 *
 * In server-side rendering, the state is `initial`. In a browser, it is `first` while no source
 * runs.
 */
export function usePart<S extends Standing, T>(
  sources: SourceMap,
  key: string | null,
  make: () => Source<S>,
  initial: S,
  part: (state: S) => T,
  first: S = initial,
): T {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the key changes with whatever `make` depends on
  const subscribe = useCallback(
    // `hold` starts or joins the source, and returns it with the function that unsubscribes.
    (listener: () => void) => (key === null ? nothing : sources.hold(key, make, listener)[1]),
    [sources, key],
  )
  const now = (): S => (key === null ? first : ((sources.find(key)?.state as S | undefined) ?? first))
  return useSyncExternalStore(
    subscribe,
    () => part(now()),
    () => part(initial),
  )
}

const whole = <S>(state: S): S => state

/**
 * Like `usePart`, for the whole state. Throws the state's error if the provider has `throwOnError`.
 */
export function useSource<S extends Standing>(
  sources: SourceMap,
  key: string | null,
  make: () => Source<S>,
  initial: S,
  { throwOnError, isSignedOut }: Pick<Scope, 'throwOnError' | 'isSignedOut'>,
  first: S = initial,
): S {
  const state = usePart(sources, isSignedOut ? null : key, make, initial, whole, first)
  if (throwOnError && state.error !== null) throw state.error
  return state
}

/**
 * Returns a state that `follow` keeps up to date, once the keeper is open. `name` identifies the
 * path, lock or other object to follow; while it is null, nothing runs. `kind` goes into the
 * source's key: it lists the hook's name and everything else that `follow` depends on, as JSON
 * values.
 */
export function useFollowed<S extends Standing>(
  sources: SourceMap,
  kind: readonly unknown[],
  name: string | null,
  initial: S,
  follow: Follower<S>,
): S {
  const scope = useScope()
  const key = name === null ? null : JSON.stringify([...kind, scope.key, name])
  const make = () =>
    sourceOf<S>(initial, async (show, signal) => follow(await keeperOf(scope, signal), name ?? '', show, signal))
  return useSource(sources, key, make, initial, scope)
}
