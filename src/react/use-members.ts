import { checkFormat, decodeOrNothing, type FormatOptions } from './format.ts'
import { keepEqual } from './keep-equal.ts'
import type { Standing } from './source.ts'
import { sharedSources, useFollowed } from './use-source.ts'

/** A member of a group, with its data. */
export interface GroupMember<T> {
  /** The id with which the member joined. */
  readonly id: string
  /** The member's data. Undefined if it has none, or the data has another format. */
  readonly data: T | undefined
  /**
   * When the member joined, or rejoined with a new session, in milliseconds since 1970 by the
   * leader's clock.
   */
  readonly since: number
}

/** The result of {@link useMembers}. */
export interface Members<T> extends Standing {
  /** The members, sorted by their URL-encoded ids. */
  readonly members: readonly GroupMember<T>[]
}

const NO_MEMBERS: Members<never> = Object.freeze({ members: Object.freeze([]), isPending: true, error: null })

/**
 * Returns the members of a group, and re-renders when they change. {@link useMembership} joins a
 * group. The members' data is parsed as JSON, unless `as` names another format. While `group` is
 * null, the hook stays pending.
 */
export function useMembers(group: string | null, options: FormatOptions<'text'>): Members<string>
/** Returns the members of a group, with their data as bytes. */
export function useMembers(group: string | null, options: FormatOptions<'bytes'>): Members<Uint8Array>
/** Returns the members of a group, with their data parsed as JSON. */
export function useMembers<T = unknown>(group: string | null, options?: FormatOptions<'json'>): Members<T>
export function useMembers(group: string | null, options: FormatOptions = {}): Members<unknown> {
  const as = checkFormat(options)
  const none: Members<unknown> = NO_MEMBERS
  // `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is
  // open, and aborts it when no component needs it. The callback publishes new state with `show`.
  // `keepEqual` reuses the unchanged parts of the previous value, which avoids re-renders.
  return useFollowed(sharedSources, ['members', as], group, none, async (keeper, name, show, signal) => {
    let shown = none.members
    for await (const members of keeper.membership(name).watch({ signal })) {
      const now = members.map(({ id, data, since }) => ({ id, data: decodeOrNothing(data, as), since }))
      shown = keepEqual(shown, now)
      show({ members: shown, isPending: false })
    }
  })
}
