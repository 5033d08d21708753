import { checkOptions } from '../stores/arguments.ts'
import { checkFormat, type FormatOptions } from '../stores/format.ts'
import { followMembers, type Members, NO_MEMBERS } from '../stores/members.ts'
import { sharedSources, useFollowed } from './use-source.ts'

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
  const as = checkFormat(checkOptions(options, ['as']))
  return useFollowed(sharedSources, ['members', as], group, NO_MEMBERS, followMembers(as))
}
