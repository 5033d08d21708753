import { checkOptions } from '../stores/arguments.ts'
import { checkFormat, decodeOrNothing, type FormatOptions } from '../stores/format.ts'
import { keepEqual } from '../stores/keep-equal.ts'
import type { Standing } from '../stores/source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** A child node in the result of {@link useValues}. */
export interface NamedValue<T> {
  /** The node's name, without the path. */
  readonly name: string
  /**
   * The node's value. Undefined if it has no data, or if its data cannot be decoded in the
   * requested format.
   */
  readonly value: T | undefined
}

/** The result of {@link useValues}. */
export interface Values<T> extends Standing {
  /** The children, sorted by name. Empty if there is no node at the path. */
  readonly values: readonly NamedValue<T>[]
}

const NONE: Values<never> = Object.freeze({ values: Object.freeze([]), isPending: true, error: null })

/**
 * Returns the children of the node at `path` with their values, parsed as JSON unless `as` names
 * another format. An entry that has not changed stays the same object between renders. The page
 * caches the whole subtree below `path`, so do not store unrelated data there. While `path` is
 * null, the hook stays pending.
 */
export function useValues(path: string | null, options: FormatOptions<'text'>): Values<string>
/** Returns the children of the node at `path`, with their values as bytes. */
export function useValues(path: string | null, options: FormatOptions<'bytes'>): Values<Uint8Array>
/** Returns the children of the node at `path`, with their values parsed as JSON. */
export function useValues<T = unknown>(path: string | null, options?: FormatOptions<'json'>): Values<T>
export function useValues(path: string | null, options: FormatOptions = {}): Values<unknown> {
  const as = checkFormat(checkOptions(options, ['as']))
  const none: Values<unknown> = NONE
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  // `keepEqual` reuses the unchanged parts of the previous value, which avoids re-renders.
  return useFollowed(sharedSources, ['values', as], path, none, async (keeper, parent, show, signal) => {
    const cache = keeper.cache(parent)
    // The common prefix of the children's paths.
    const above = parent === '/' ? '/' : `${parent}/`
    // The entries of the last pass by name, with the zxid of their data, to decode only what has
    // changed.
    let known = new Map<string, { readonly zxid: number; readonly entry: NamedValue<unknown> }>()
    let shown = none.values
    try {
      await cache.ready({ signal })
      // With a buffer of one event, the cache replaces a burst of changes with a single `resync`
      // event. So the list is rebuilt only once.
      for await (const { type } of cache.events({ signal, buffer: 1 })) {
        // `stale` only reports a lost connection. After any other event, rebuild the list from the
        // direct children in the cache.
        if (type === 'stale') continue
        const now: typeof known = new Map()
        for (const [at, { data, stat }] of cache.nodes) {
          const name = at.slice(above.length)
          if (!at.startsWith(above) || name === '' || name.includes('/')) continue
          const before = known.get(name)
          const isSame = before?.zxid === stat.mzxid
          const value = isSame ? before.entry.value : keepEqual(before?.entry.value, decodeOrNothing(data, as))
          now.set(name, { zxid: stat.mzxid, entry: keepEqual(before?.entry, { name, value }) })
        }
        known = now
        const sorted = [...now.values()].map(({ entry }) => entry).sort((a, b) => (a.name < b.name ? -1 : 1))
        shown = keepEqual(shown, sorted)
        show({ values: shown, isPending: false })
      }
    } finally {
      await cache.close()
    }
  })
}
