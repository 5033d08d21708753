// Determines which remembered entry a tab opens, and moves a group on to the ensemble that
// `changeSecret` or `recover` has created. The tab's own choice is in sessionStorage, which survives
// a reload.
import { swallow } from '../../base/debug.ts'
import type { EnsembleId } from '../../base/ids.ts'
import type { Administered } from '../admin/administered.ts'
import { storedChanges } from '../secret/stored-changes.ts'
import { groupNameOf } from './group-links.ts'
import { readInvitation, writeInvitation } from './invitation-text.ts'
import { changeGroups, type Group, type Groups, groupsWith, withCurrent } from './remembered-groups.ts'

const keyOf = (name: string): string => `tabkeeper:group:${name}`

/** Returns the ensembles that this tab has chosen, the latest first. */
function choicesOf(name: string): string[] {
  try {
    return [...JSON.parse(sessionStorage.getItem(keyOf(name)) ?? '[]')]
  } catch (error) {
    swallow()(error)
    return []
  }
}

/** Makes this the tab's group. The previous choice stays, in case a new link does not work. */
export function choose(name: string, ensemble: string): void {
  const previous = choicesOf(name).find((one) => one !== ensemble) ?? []
  try {
    sessionStorage.setItem(keyOf(name), JSON.stringify([ensemble].concat(previous)))
  } catch (error) {
    // sessionStorage is full or forbidden, so a reload opens the same group as a new tab.
    swallow()(error)
  }
}

/** Returns the entry of this tab's group, or else of the group that the browser has joined last. */
export function currentOf(name: string, { active }: Groups): Group | undefined {
  const chosen = choicesOf(name).flatMap((ensemble) => active.find((one) => one.ensemble === ensemble) ?? [])
  return chosen[0] ?? active[0]
}

const idOf = ({ invitation, id }: Group): string | undefined =>
  invitation === undefined ? id : readInvitation(invitation).id

/**
 * Puts an entry before the others of its group. It does not change which group a new tab opens, and
 * does nothing if the user has signed out meanwhile.
 */
export const prefer = (name: string, entry: Group): Promise<Groups> =>
  changeGroups(name, (groups) => {
    const at = groups.active.findIndex(({ ensemble }) => ensemble === entry.ensemble)
    return at < 0 ? groups : withCurrent(groups, [...groups.active.slice(0, at), entry])
  })

/**
 * Updates a group after `changeSecret` was called in this browser, and resolves with the groups.
 * That call creates a new ensemble, and stores an invitation to it together with the ids of the
 * ensembles that it `replaces`. If the group's entry is one of those, the invitation takes its place.
 */
export async function followChange(name: string, groups: Groups, ensemble: string): Promise<Groups> {
  const current = groups.active.find((one) => one.ensemble === ensemble)
  // An outdated link must not give the next user the new secret of a group that is kept.
  if (current === undefined || groups.kept.some((one) => one.ensemble === ensemble)) return groups
  const id = idOf(current)
  const changes = (await storedChanges(ensemble)).flatMap(({ group }) => group ?? [])
  const next = changes.findLast(({ replaces }) => id === undefined || replaces.includes(id as EnsembleId))
  return next === undefined ? groups : prefer(name, { ensemble, invitation: next.invitation })
}

/** Calls `update` for each name that has the keeper's group. If that fails, the keeper closes. */
async function updateGroup<K extends Administered>(
  keeper: K,
  update: (name: string, groups: Groups) => Promise<unknown>,
): Promise<K> {
  try {
    for (const [name, groups] of await groupsWith(keeper.ensemble)) await update(name, groups)
    return keeper
  } catch (error) {
    await keeper.close()
    throw error
  }
}

/** Moves a remembered group from the ensemble `parent` to the keeper's, which `recover` has created. */
export const followRecovery = <K extends Administered>(keeper: K, parent: EnsembleId): Promise<K> =>
  updateGroup(keeper, async (name, groups) => {
    const { ensemble } = keeper
    const { active } = await followChange(name, groups, ensemble)
    const entry = active.find((one) => one.ensemble === ensemble && (idOf(one) ?? parent) === parent)
    if (entry === undefined) return
    const id = (await keeper.inspect()).ensembleId as EnsembleId
    if (entry.invitation === undefined) {
      const replaces = [parent, ...(entry.replaces ?? [])]
      return prefer(name, { ...entry, id, isNew: undefined, replaces })
    }
    const invitation = writeInvitation({ ...readInvitation(entry.invitation), id, role: 'member' })
    return prefer(name, { ensemble, invitation, id })
  })

/** Moves a remembered group to a new ensemble of its name, which `Keeper.join` has joined. */
export async function followJoin<K extends Administered>(keeper: K, text: string | URL): Promise<K> {
  // A Node process has no groups.
  if (!('document' in globalThis)) return keeper
  const invited = readInvitation(text)
  if (invited.role !== 'member' || groupNameOf(invited) === null) return keeper
  const { ensemble, id } = invited
  return updateGroup(keeper, async (name, { active }) => {
    const entries = active.filter((one) => one.ensemble === ensemble)
    // A look at the ensemble from before a recovery must not move the group back.
    if (entries.some((one) => one.replaces?.includes(id) || (idOf(one) ?? id) === id)) return
    await prefer(name, { ensemble, invitation: writeInvitation(invited), id })
  })
}
