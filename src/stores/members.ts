import type { Member } from '../index.ts'
import { checkKeeper, checkOptions } from './arguments.ts'
import { checkFormat, decodeOrNothing, type Format, type FormatOptions } from './format.ts'
import { keepEqual } from './keep-equal.ts'
import type { Follower, Standing } from './source.ts'
import { type KeeperOrPromise, type Store, storeOf } from './store.ts'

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

/** The members of a group. */
export interface Members<T> extends Standing {
  /** The members, sorted by their URL-encoded ids. */
  readonly members: readonly GroupMember<T>[]
}

export const NO_MEMBERS: Members<never> = Object.freeze({ members: Object.freeze([]), isPending: true, error: null })

/** Returns the function that follows the members of a group by its name. */
export function followMembers(as: Format): Follower<Members<unknown>> {
  return async (keeper, name, show, signal) => {
    let shown: readonly GroupMember<unknown>[] = NO_MEMBERS.members
    // The watch yields the same object for a member that has not changed, so it is decoded once.
    const decoded = new WeakMap<Member, GroupMember<unknown>>()
    const decode = (member: Member, at: number): GroupMember<unknown> => {
      const { id, data, since } = member
      const entry = keepEqual(shown[at], { id, data: decodeOrNothing(data, as), since })
      decoded.set(member, entry)
      return entry
    }
    for await (const members of keeper.membership(name).watch({ signal })) {
      const now = members.map((member, at) => decoded.get(member) ?? decode(member, at))
      if (now.length !== shown.length || now.some((entry, at) => entry !== shown[at])) shown = now
      show({ members: shown, isPending: false })
    }
  }
}

/**
 * Returns a store of the members of a group, which pages join with `keeper.membership(group).join`.
 * The members' data is parsed as JSON, unless `as` names another format. If `group` is null, the
 * store stays pending.
 *
 * @throws `BadArguments` if `keeper` or an option is invalid.
 */
export function membersStore(
  keeper: KeeperOrPromise,
  group: string | null,
  options: FormatOptions<'text'>,
): Store<Members<string>>
/** Returns a store of the members of a group, with their data as bytes. */
export function membersStore(
  keeper: KeeperOrPromise,
  group: string | null,
  options: FormatOptions<'bytes'>,
): Store<Members<Uint8Array>>
/** Returns a store of the members of a group, with their data parsed as JSON. */
export function membersStore<T = unknown>(
  keeper: KeeperOrPromise,
  group: string | null,
  options?: FormatOptions<'json'>,
): Store<Members<T>>
export function membersStore(
  keeper: KeeperOrPromise,
  group: string | null,
  options: FormatOptions = {},
): Store<Members<unknown>> {
  checkKeeper(keeper)
  return storeOf(keeper, group, NO_MEMBERS, followMembers(checkFormat(checkOptions(options, ['as']))))
}
