// Determines which `name` of `Keeper.openGroup` a link was made for, and reports a link that no
// call claims. A group's ensemble is named after that `name`, so the links of all releases show it.
import { EMPTY, fromBase64Url } from '../../base/bytes.ts'
import type { KeeperEvents } from '../api.ts'
import type { Invitation } from './invitation-text.ts'

/** The name that `newEnsembleName` generates: the group's name, and a random UUID. */
const GENERATED_NAME = /^(.{1,64})-[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[\da-f]{4}-[\da-f]{12}$/s
/** How long a link may wait for the call with its name before it is reported, in milliseconds. */
const CLAIMED_WITHIN = 3000

/** The ensembles of groups that this page has opened or joined, or whose link it has handled. */
const claimed = new Set<string>()
/** Dispatches an event whose type is the ensemble's name when that is claimed. */
const claims = new EventTarget()

export const newEnsembleName = (name: string): string => `${name}-${crypto.randomUUID()}`

/** Returns the `name` with which `openGroup` has created this ensemble, or null if it has not. */
export const groupNameOf = ({ ensemble, isAppNamed }: Pick<Invitation, 'ensemble' | 'isAppNamed'>): string | null =>
  isAppNamed === true ? null : (GENERATED_NAME.exec(ensemble)?.[1] ?? null)

/**
 * Reads the ensemble's name from an invitation that was cut short, whose JSON begins with it. The
 * name is empty if it was cut off too.
 */
export function damagedLinkTo(address: string): Pick<Invitation, 'ensemble'> {
  const encoded = /tk1-((?:[\w-]{4})*)/.exec(address)?.[1] ?? ''
  const json = new TextDecoder().decode(fromBase64Url(encoded) ?? EMPTY)
  return { ensemble: /^\{"n":"([^"\\]*)"/.exec(json)?.[1] ?? '' }
}

/** Records that this page uses an ensemble. It does nothing unless that belongs to a group. */
export function claim(invited: Pick<Invitation, 'ensemble' | 'isAppNamed'>): void {
  if (groupNameOf(invited) === null) return
  claimed.add(invited.ensemble)
  claims.dispatchEvent(new Event(invited.ensemble))
}

/**
 * Marks an invitation if its ensemble only looks like a group's, because the application has chosen
 * a name such as `room-<UUID>`. A page claims a real group's ensemble before it opens it.
 */
export const withOrigin = (invitation: Invitation): Invitation =>
  groupNameOf(invitation) === null || claimed.has(invitation.ensemble)
    ? invitation
    : { ...invitation, isAppNamed: true }

/**
 * Emits `UnclaimedLink` unless this page claims the link in time, and `Over` if it does so later.
 * `opened` is the name of the group that ignores the link, and `signal` aborts when it closes.
 */
export function reportUnclaimed(
  invited: Pick<Invitation, 'ensemble' | 'isAppNamed'>,
  opened: string,
  notice: (notice: KeeperEvents['notice']) => void,
  signal: AbortSignal,
): void {
  const name = JSON.stringify(groupNameOf(invited))
  const report = (): void => {
    if (signal.aborted || claimed.has(invited.ensemble)) return
    const remedy = `Call openGroup with the name ${name}, or pass the link to Keeper.join.`
    notice({
      code: 'UnclaimedLink',
      message: `This page has a link to the group ${name}, which the group ${JSON.stringify(opened)} ignores. ${remedy}`,
    })
    const end = (): void =>
      notice({ code: 'Over', ends: 'UnclaimedLink', message: `This page has used the link to the group ${name}.` })
    claims.addEventListener(invited.ensemble, end, { once: true, signal })
  }
  setTimeout(report, CLAIMED_WITHIN)
}
