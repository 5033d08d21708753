// Implements `Keeper.openGroup`. A *group* is an ensemble of devices that share a link. Its
// random name and secret, or the invitation to it, are remembered in localStorage.
import { hasCode, KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, warn } from '../../client/known-options.ts'
import { uncaught } from '../../client/state-listeners.ts'
import { attempt } from '../../signaling/uncaught.ts'
import type { Administered } from '../admin/administered.ts'
import { sealIfForgotten } from '../admin/finish-forget.ts'
import { deleteData } from '../admin/forget.ts'
import type { KeeperEvents, KeeperOpenOptions } from '../api.ts'
import { type CheckedOptions, checkOpenOptions, OPEN, warnOfUnused } from '../options.ts'
import { storedChanges } from '../secret/stored-changes.ts'
import { claim, groupNameOf, newEnsembleName, reportUnclaimed } from './group-links.ts'
import {
  findInvitation,
  type Invitation,
  readInvitation,
  withoutInvitation,
  writeInvitation,
} from './invitation-text.ts'
import { allowGroup, dropLeftGroups, GROUPS_KEY, type Group, groupsAt, store, wasLeft } from './remembered-groups.ts'

/** The options of {@link Keeper.openGroup}. The inherited ones are those of {@link Keeper.open}. */
export interface GroupOptions extends Omit<KeeperOpenOptions, 'ensemble' | 'role' | 'secret' | 'create' | 'server'> {
  /**
   * The application's key under which this browser remembers the group: 1 to 64 characters. A
   * group's link opens only with the name that created the group.
   */
  readonly name: string
  /**
   * Called if the page's URL has an invitation to a different group than the remembered one.
   * `invited` and `current` are the ensemble names of the two groups. Return true to switch to the
   * invited group. If that happens for a link that was pasted into the open tab, the page is
   * reloaded.
   */
  readonly onInvitation: (groups: { readonly invited: string; readonly current: string }) => boolean | Promise<boolean>
}

interface Keepers<K> {
  readonly join: (invitation: string, options: object) => Promise<K>
  readonly open: (options: CheckedOptions) => Promise<K>
}

/** The valid options, each with names that users may write by mistake. */
const GROUP = { ...OPEN, ensemble: '', name: 'group app', onInvitation: 'onInvite confirm' }
const SET_BY_GROUP = ['ensemble', 'role', 'secret', 'create', 'server']
const NAME_LENGTH_MAX = 64
const GUEST_LINK = {
  code: 'GuestLink',
  message:
    "This page's URL has a guest's link, which openGroup ignores. Pass it to workFor, or create the link with a `page` that does.",
} as const

/** Opens the group from the URL's invitation, or else the remembered group, or else a new one. */
export async function openGroup<K extends Administered>(given: GroupOptions, keepers: Keepers<K>): Promise<K> {
  const { name, onInvitation, ...options } = checkOptions(given, GROUP)
  if (typeof name !== 'string' || name.length < 1 || name.length > NAME_LENGTH_MAX)
    throw refuse('name', `must be a string of 1 to ${NAME_LENGTH_MAX} characters`)
  if (typeof onInvitation !== 'function')
    throw refuse('onInvitation', 'must be a function that returns whether to change to another group')
  warnOfUnused(options, SET_BY_GROUP, 'the group sets it')
  const own = Object.fromEntries(Object.entries(options).filter(([key]) => key in OPEN && !SET_BY_GROUP.includes(key)))
  checkOpenOptions({ ...own, ensemble: name, secret: null })
  const key = GROUPS_KEY + name
  try {
    groupsAt(key)
  } catch (cause) {
    throw new KeeperError('StorageFailed', 'This page cannot remember a group: it may not use localStorage.', { cause })
  }

  // A sign-out may have been interrupted before its group was durably dropped.
  for (const { ensemble } of groupsAt(key)) await sealIfForgotten(ensemble, given)
  await dropLeftGroups()
  // Choose the current group: apply an invitation in the URL, and then any change of the secret.
  const over = new AbortController()
  await followAddress(key, given, over.signal)
  await followChange(key)
  const group: Group = groupsAt(key)[0] ?? {
    ensemble: newEnsembleName(name),
    secret: crypto.randomUUID(),
    isNew: true,
  }
  if (groupsAt(key).length === 0) store(key, [group])
  const open = ({ ensemble, secret, invitation, isNew }: Group): Promise<K> => {
    if (invitation !== undefined) return keepers.join(invitation, own)
    claim({ ensemble })
    return keepers.open({
      ...checkOpenOptions({ ...own, ensemble, secret: secret ?? null }),
      ...(isNew && { hasNewName: true }),
    })
  }
  // Also follow an invitation link that is pasted into this tab, even while the group is still
  // opening.
  const follow = async (): Promise<void> => {
    if (await followAddress(key, given, over.signal)) location.reload()
  }
  addEventListener('hashchange', () => void follow().catch(uncaught), { signal: over.signal })
  try {
    const keeper = await openRemembered(key, group, open)
    // Another tab may have signed out meanwhile, after this one had read the secret.
    const { ensemble } = keeper
    if (await wasLeft(ensemble)) {
      await keeper.close()
      await deleteData(ensemble)
      throw new KeeperError('Aborted', 'The user signed out while this page opened the group: call openGroup again.')
    }
    keeper.onState(({ state }) => {
      if (state === 'closed') over.abort()
    })
    return keeper
  } catch (error) {
    over.abort()
    throw error
  }
}

const isEntry = (a: Group, b: Group): boolean => a.ensemble === b.ensemble && a.invitation === b.invitation

/**
 * Opens a remembered group. If its secret is outdated, as after a click on an old link, this tries
 * the other entries of the same ensemble. So it rejects with WrongSecret, after which an application
 * may delete the group's data, only if this browser has no valid secret. `tried` are the entries
 * that have failed.
 */
async function openRemembered<K extends Administered>(
  key: string,
  group: Group,
  open: (group: Group) => Promise<K>,
  tried: readonly Group[] = [],
): Promise<K> {
  const { ensemble } = group
  const without = (entry: Group): Group[] => groupsAt(key).filter((one) => !isEntry(one, entry))
  try {
    const keeper = await open(group)
    const { ensembleId: id } = await keeper.inspect()
    const updated = groupsAt(key).map((one) => (isEntry(one, group) ? { ...one, id, isNew: undefined } : one))
    if (group.id !== id) store(key, updated)
    return keeper
  } catch (error) {
    if (!hasCode(error, 'NoNode', 'WrongSecret', 'BadArguments')) throw error
    // An invitation that has never worked is dropped, so that it does not replace a working group.
    if (group.invitation !== undefined && group.id === undefined) store(key, without(group))
    if (error.code !== 'WrongSecret') throw error
    // Another tab may have changed the secret while this one was opening.
    await followChange(key)
    const failed = [...tried, group]
    const next = groupsAt(key).find((one) => one.ensemble === ensemble && !failed.some((other) => isEntry(one, other)))
    if (next === undefined) throw new KeeperError('WrongSecret', error.message, { ensemble, cause: error })
    store(key, [next, ...without(next)])
    return openRemembered(key, next, open, failed)
  }
}

/**
 * Updates the current group after `changeSecret` was called in this browser. That call creates a
 * new ensemble, and stores an invitation to it together with the ids of the ensembles that it
 * `replaces`. If the current group is one of those, the invitation becomes the current group.
 */
async function followChange(key: string): Promise<void> {
  const [current] = groupsAt(key)
  if (current === undefined) return
  const { ensemble, invitation } = current
  const id = invitation === undefined ? current.id : readInvitation(invitation).id
  const groups = (await storedChanges(ensemble)).flatMap(({ group }) => group ?? [])
  const next = groups.findLast(({ replaces }) => id === undefined || replaces.includes(id as EnsembleId))
  if (next === undefined) return
  const earlier = groupsAt(key).filter((one) => one.invitation !== next.invitation)
  store(key, [{ ensemble, invitation: next.invitation }, ...earlier])
}

/**
 * Makes the group of the URL's invitation the current one, if the application agrees. Resolves with
 * true if the current group has changed. It removes the invitation from the URL, because the
 * invitation contains the secret, and because a reload would ask again. A guest's link, and a link
 * to a group of another name, stay in the URL. `over` aborts when this group closes.
 */
async function followAddress(key: string, options: GroupOptions, over: AbortSignal): Promise<boolean> {
  const { name, onInvitation: ask, onNotice } = options
  const notice = (one: KeeperEvents['notice']): void =>
    attempt(() => (onNotice === undefined ? warn(one.message) : onNotice(one)))
  const invited = findInvitation(location.href)
  if (invited === null) return false
  if (invited.role === 'worker') {
    notice(GUEST_LINK)
    return false
  }
  if ((groupNameOf(invited) ?? name) !== name) {
    reportUnclaimed(invited, name, notice, over)
    return false
  }
  claim(invited)
  const [current] = groupsAt(key)
  const changes =
    current === undefined ||
    (!isSame(current, invited) && (await ask({ invited: invited.ensemble, current: current.ensemble })) === true)
  if (changes) {
    // The user may return to a group that she has left, so that sign-out must be complete first.
    await sealIfForgotten(invited.ensemble, options)
    await allowGroup(invited.ensemble)
    const groups = groupsAt(key)
    const group = groups.find((one) => isSame(one, invited))
    const first = group ?? { ensemble: invited.ensemble, invitation: writeInvitation(invited) }
    store(key, [first, ...groups.filter((one) => one !== group)])
  }
  history.replaceState(history.state, '', withoutInvitation(location.href))
  return changes
}

/**
 * True if the invitation adds nothing to this group: it leads to the same ensemble, and does not
 * upgrade this browser's role from `client` to `member`.
 */
function isSame({ ensemble, invitation, id: opened }: Group, invited: Invitation): boolean {
  if (invitation === undefined) return ensemble === invited.ensemble && (opened ?? invited.id) === invited.id
  const { id, role } = readInvitation(invitation)
  return id === invited.id && (role === 'member' || invited.role === 'client')
}
