// Implements `Keeper.openGroup`. A *group* is an ensemble of one user's devices. Its random name
// and secret, or the invitation to it, are remembered in localStorage.
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions } from '../../client/known-options.ts'
import { uncaught } from '../../client/state-listeners.ts'
import type { KeeperOpenOptions } from '../api.ts'
import type { Keeper } from '../keeper.ts'
import { checkOpenOptions, OPEN, warnOfUnused } from '../options.ts'
import { storedChanges } from '../secret/stored-changes.ts'
import {
  findInvitation,
  type Invitation,
  readInvitation,
  withoutInvitation,
  writeInvitation,
} from './invitation-text.ts'

/** The options of {@link Keeper.openGroup}. The inherited ones are those of {@link Keeper.open}. */
export interface GroupOptions extends Omit<KeeperOpenOptions, 'ensemble' | 'role' | 'secret' | 'create' | 'server'> {
  /** The application's key under which this browser remembers the group: 1 to 64 characters. */
  readonly name: string
  /**
   * Called if the page's URL has an invitation to a different group than the remembered one.
   * `invited` and `current` are the ensemble names of the two groups. Return true to switch to the
   * invited group. If that happens for a link that was pasted into the open tab, the page is
   * reloaded.
   */
  readonly onInvitation: (groups: { readonly invited: string; readonly current: string }) => boolean | Promise<boolean>
}

/**
 * A remembered group. It has a `secret` if this browser created it, and an `invitation` if the
 * browser joined it.
 */
interface Group {
  readonly ensemble: string
  readonly secret?: string
  readonly invitation?: string
  /** The ensemble's id, once the group has been opened. */
  readonly id?: string
}

/** The valid options, each with names that users may write by mistake. */
const GROUP = { ...OPEN, ensemble: '', name: 'group app', onInvitation: 'onInvite confirm' }
const SET_BY_GROUP = ['ensemble', 'role', 'secret', 'create', 'server']
const KEY = 'tabkeeper:groups:'
const NAME_LENGTH_MAX = 64

/**
 * Returns the remembered groups, the current one first. Earlier groups are kept until
 * `Keeper.forget`, because their data cannot be opened without their secrets.
 */
const groupsAt = (key: string): readonly Group[] => JSON.parse(localStorage.getItem(key) ?? '[]')

function store(key: string, groups: readonly Group[]): void {
  if (groups.length === 0) localStorage.removeItem(key)
  else localStorage.setItem(key, JSON.stringify(groups))
}

const storedKeys = (): string[] => Object.keys(localStorage).filter((one) => one.startsWith(KEY))

export function isRemembered(ensemble: string): boolean {
  try {
    return storedKeys().some((key) => groupsAt(key).some((group) => group.ensemble === ensemble))
  } catch {
    // This page may not use localStorage, so it has no groups.
    return false
  }
}

/** Deletes what `openGroup` has remembered of this ensemble. */
export function forgetGroup(ensemble: string): void {
  for (const key of storedKeys()) {
    store(
      key,
      groupsAt(key).filter((group) => group.ensemble !== ensemble),
    )
  }
}

/** Opens the group from the URL's invitation, or else the remembered group, or else a new one. */
export async function openGroup(given: GroupOptions, keepers: Pick<typeof Keeper, 'open' | 'join'>): Promise<Keeper> {
  const { name, onInvitation, ...options } = checkOptions(given, GROUP)
  if (typeof name !== 'string' || name.length < 1 || name.length > NAME_LENGTH_MAX)
    throw refuse('name', `must be a string of 1 to ${NAME_LENGTH_MAX} characters`)
  if (typeof onInvitation !== 'function')
    throw refuse('onInvitation', 'must be a function that returns whether to change to another group')
  warnOfUnused(options, SET_BY_GROUP, 'the group sets it')
  const own = Object.fromEntries(Object.entries(options).filter(([key]) => key in OPEN && !SET_BY_GROUP.includes(key)))
  checkOpenOptions({ ...own, ensemble: name, secret: null })
  const key = KEY + name
  try {
    groupsAt(key)
  } catch (cause) {
    throw new KeeperError('StorageFailed', 'This page cannot remember a group: it may not use localStorage.', { cause })
  }

  // Choose the current group: apply an invitation in the URL, and then any change of the secret.
  await followAddress(key, onInvitation)
  await followChange(key)
  const group: Group = groupsAt(key)[0] ?? { ensemble: `${name}-${crypto.randomUUID()}`, secret: crypto.randomUUID() }
  if (groupsAt(key).length === 0) store(key, [group])
  const { ensemble, secret = null, invitation } = group
  const opening = invitation === undefined ? keepers.open({ ...own, ensemble, secret }) : keepers.join(invitation, own)
  const isThis = (one: Group): boolean => one.ensemble === ensemble && one.invitation === invitation
  // Also follow an invitation link that is pasted into this tab, even while the group is still
  // opening.
  const over = new AbortController()
  const follow = async (): Promise<void> => {
    if (await followAddress(key, onInvitation)) location.reload()
  }
  addEventListener('hashchange', () => void follow().catch(uncaught), { signal: over.signal })
  try {
    const keeper = await opening
    const { ensembleId: id } = await keeper.inspect()
    if (group.id !== id)
      store(
        key,
        groupsAt(key).map((one) => (isThis(one) ? { ...one, id } : one)),
      )
    keeper.onState(({ state }) => {
      if (state === 'closed') over.abort()
    })
    return keeper
  } catch (error) {
    over.abort()
    // These errors mean that the remembered secret or invitation cannot work. If it is an
    // invitation that has never worked, drop it, so that it does not replace a working group.
    const isDeadEnd = error instanceof KeeperError && ['NoNode', 'WrongSecret', 'BadArguments'].includes(error.code)
    const others = groupsAt(key).filter((one) => !isThis(one))
    if (isDeadEnd && invitation !== undefined && group.id === undefined) store(key, others)
    // An old link has made an outdated secret of this group the current one. Move that entry to the
    // end of the list, so that the next call uses the group's other entry.
    else if (isDeadEnd && others[0]?.ensemble === ensemble) store(key, [...others, group])
    throw error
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
 * invitation contains the secret, and because a reload would ask again.
 */
async function followAddress(key: string, ask: GroupOptions['onInvitation']): Promise<boolean> {
  const invited = findInvitation(location.href)
  if (invited === null || invited.role === 'worker') return false
  const [current] = groupsAt(key)
  const changes =
    current === undefined ||
    (!isSame(current, invited) && (await ask({ invited: invited.ensemble, current: current.ensemble })) === true)
  if (changes) {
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
