// The React provider of a keeper, this page's connection to the ensemble. `keepers` is a
// reference-counted map of the open keepers, by a key that is derived from their options. The
// provider passes its hooks a *scope*: that key, and how to open the keeper. A *notice* is an event
// that explains why the keeper waits, or what was refused or repaired.
import { createElement, type ReactElement, type ReactNode, useEffect, useMemo, useRef } from 'react'
import { type GroupOptions, Keeper, type KeeperOpenOptions } from '../index.ts'
import { badArgument } from '../stores/arguments.ts'
import { openGroup, useGeneration } from './group.ts'
import {
  givenStatus,
  isRemoved,
  type KeeperStatus,
  keepers,
  OPENING,
  type Opener,
  OpenKeeper,
  type Scope,
} from './open-keeper.ts'
import { idOf, optionKey } from './option-key.ts'
import { ScopeContext, usePart, useScope, useSource } from './use-source.ts'

type JoinOptions = Omit<KeeperOpenOptions, 'ensemble' | 'role' | 'secret' | 'create' | 'server'>

interface ProviderProps {
  /** The components that may use the hooks. */
  readonly children?: ReactNode
  /**
   * If true, the provider and its hooks throw their errors during rendering, so that the nearest
   * error boundary shows them. Otherwise each hook returns its error in the field `error`.
   * The provider throws the error of opening, so put a boundary above it. Resetting a boundary
   * retries.
   *
   * @defaultValue false
   */
  readonly throwOnError?: boolean
}

/**
 * The props of {@link KeeperProvider}, in one of four forms:
 *
 * - The options of `Keeper.open`. The provider opens the keeper, and closes it when it unmounts.
 * - An `invitation` and the options of `Keeper.join`. The provider opens and closes the keeper too.
 * - The name of a `group`, and the other options of `Keeper.openGroup`. After `changeSecret` in any
 *   tab of this browser, the provider and its hooks continue with the new keeper. On a removed
 *   device, the `error` is `WrongSecret`.
 * - A `keeper` that the application has opened, and must close itself.
 */
export type KeeperProviderProps = ProviderProps &
  (
    | (KeeperOpenOptions & { readonly keeper?: never; readonly invitation?: never })
    | (JoinOptions & { readonly invitation: string; readonly keeper?: never })
    | (Omit<GroupOptions, 'name'> & { readonly group: string; readonly keeper?: never; readonly invitation?: never })
    | { readonly keeper: Keeper; readonly invitation?: never }
  )

type Options = Partial<KeeperOpenOptions> & {
  readonly invitation?: string | undefined
  readonly group?: string
  readonly onInvitation?: GroupOptions['onInvitation']
}
/** A ref to the latest props of a mounted provider. */
type Latest = { readonly current: Options }

/** The mounted providers, by the key of their options. All of them receive their keeper's notices. */
const providers = new Map<string, Set<Latest>>()

/**
 * Calls the named callback prop of all mounted providers with this key. Returns false if none has
 * it.
 */
function notify<K extends 'onNotice' | 'onProgress' | 'onCopy'>(
  key: string,
  name: K,
  detail: Parameters<NonNullable<Options[K]>>[0],
): boolean {
  const listeners = [...(providers.get(key) ?? [])].flatMap(({ current }) => current[name] ?? [])
  for (const listener of listeners) (listener as (value: typeof detail) => void)(detail)
  return listeners.length > 0
}

/**
 * Returns an Opener, the object that opens a keeper with a provider's options. Components create
 * new callbacks in every render, so the keeper gets wrappers that call the latest callbacks of the
 * mounted providers. Only the callback `worker` is passed on unwrapped.
 */
function openerOf(key: string, { invitation, group, ...options }: Options, latest: Latest): Opener {
  const { iceServers, signaling, signal, onInvitation } = options
  // `released` aborts when no provider or hook uses the keeper any more.
  const open: Opener['open'] = async (released, onNotice) => {
    let isOpening = true
    const given: Options = {
      ...options,
      signal: signal === undefined ? released : AbortSignal.any([released, signal]),
      onNotice: (notice) => {
        onNotice(notice)
        const hasListener = notify(key, 'onNotice', notice)
        // Warn in the console, as `Keeper.open` and `Keeper.openGroup` do without a listener.
        if (!hasListener && (isOpening || notice.code === 'UnclaimedLink')) console.warn(`tabkeeper: ${notice.message}`)
      },
      onProgress: (progress) => void notify(key, 'onProgress', progress),
      onCopy: (copy) => void notify(key, 'onCopy', copy),
      ...(typeof signaling === 'function' && {
        signaling: () => {
          const newest = latest.current.signaling
          return typeof newest === 'function' ? newest() : signaling()
        },
      }),
      ...(typeof iceServers === 'function' && {
        iceServers: () => {
          const newest = latest.current.iceServers
          return typeof newest === 'function' ? newest() : iceServers()
        },
      }),
    }
    try {
      // The keeper itself checks the options.
      if (group !== undefined) {
        if (invitation !== undefined)
          throw badArgument('invitation', "invitation would be ignored, because a group takes it from the page's URL")
        const ask: typeof onInvitation =
          onInvitation && ((groups) => (latest.current.onInvitation ?? onInvitation)(groups))
        return await openGroup(key, { ...given, name: group, onInvitation: ask } as GroupOptions, released)
      }
      return await (invitation === undefined ? Keeper.open(given as KeeperOpenOptions) : Keeper.join(invitation, given))
    } finally {
      isOpening = false
    }
  }
  return { isGiven: false, open }
}

/**
 * Opens a keeper for the components below it, and closes the keeper when it unmounts. StrictMode
 * and hot reloads do not open a second keeper, and providers with equal options share one within a
 * page. In server-side rendering, it renders its children and opens nothing. With `offline`, hooks
 * show this browser's data without waiting for a quorum.
 *
 * When the options change, a new keeper is opened. A new function is no change, but a new object
 * with methods is, so define a custom `signaling` object outside the component.
 *
 * After `Keeper.forget` in any tab, its hooks return their initial state, and `useKeeperState` has
 * the state `closed` and the notice `Removed`. The provider does not reopen, because that would
 * create the ensemble again. Unmount it while you show your sign-in page.
 */
export function KeeperProvider(props: KeeperProviderProps): ReactElement {
  const { children, throwOnError = false, keeper, ...others } = props
  // Build tools add attributes such as `data-component` to every JSX element.
  const options: Options = Object.fromEntries(Object.entries(others).filter(([name]) => !name.includes('-')))
  const latest = useRef<Options>(options)
  const key = keeper === undefined ? optionKey(options) : `given #${idOf(keeper)}`
  const generation = useGeneration(key)
  // biome-ignore lint/correctness/useExhaustiveDependencies: the key changes with the options
  const scope: Scope = useMemo(() => {
    // `isGiven` means that the application has opened the keeper, and closes it itself.
    const opener: Opener =
      keeper === undefined ? openerOf(key, options, latest) : { isGiven: true, open: () => Promise.resolve(keeper) }
    // The status that hooks see in their first render.
    const first = keeper === undefined ? OPENING : givenStatus(keeper)
    return { key: `${key} ${generation}`, first, make: () => new OpenKeeper(opener, first), throwOnError }
  }, [key, generation, keeper, throwOnError])
  useEffect(() => {
    latest.current = options
  })
  useEffect(() => {
    const all = providers.get(key) ?? new Set()
    providers.set(key, all.add(latest))
    return () => {
      all.delete(latest)
      if (all.size === 0) providers.delete(key)
    }
  }, [key])
  // `usePart` keeps the keeper open while the component is mounted, and subscribes to one part of
  // its status, here the error. OPENING is the status in server-side rendering.
  const error = usePart(keepers, scope.key, scope.make, OPENING, errorOf)
  const isSignedOut = usePart(keepers, scope.key, scope.make, OPENING, isRemoved)
  const value = useMemo(() => ({ ...scope, isSignedOut }), [scope, isSignedOut])
  if (throwOnError && error !== null) throw error
  return createElement(ScopeContext.Provider, { value }, children)
}

const errorOf = ({ error }: KeeperStatus): Error | null => error
const keeperIn = ({ keeper }: KeeperStatus): Keeper | null => keeper

/**
 * Returns the provider's keeper, or null until it is open. Use it for any feature that has no hook
 * of its own. The component does not re-render when only the keeper's state changes.
 */
export function useKeeper(): Keeper | null {
  const { key, first, make } = useScope()
  return usePart(keepers, key, make, OPENING, keeperIn, first)
}

/**
 * Returns the status of the provider's keeper: the state of its session, why it is waiting, or why
 * it could not be opened.
 */
export function useKeeperState(): KeeperStatus {
  const { key, make, first, throwOnError } = useScope()
  return useSource(keepers, key, make, OPENING, { throwOnError }, first)
}
