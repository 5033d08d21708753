import { fromBase64 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { ensemblesHere } from '../../member/local-data.ts'
import type { SignalingSetup } from '../../member/signaling-setup.ts'
import { deleteNode } from '../../recipes/nodes.ts'
import { createLink, guestsPath, LINK } from '../../tasks/guests/guest-links.ts'
import type { GuestTerms } from '../../tasks/guests/guest-types.ts'
import type { KeeperOpenOptions } from '../api.ts'
import type { KeeperParts } from '../open-keeper.ts'
import { type CheckedOptions, checkOpenOptions, checkServer, warnOfUnused } from '../options.ts'
import { type Invitation, invitationLink, readInvitation, writeInvitation } from './invitation-text.ts'
import { networkChunk } from './lazy-network.ts'

/**
 * The options of {@link Keeper.invitation}. Those inherited from {@link GuestTerms} apply only with
 * `role: 'worker'`.
 */
export interface InvitationOptions extends Partial<GuestTerms> {
  /**
   * The absolute URL of a page. The result is then a link to that page, with the invitation in its
   * fragment.
   */
  readonly page?: string | URL
  /**
   * What the invited page becomes. A `member` runs a replica. A `client` has no replica, and
   * connects to a member. A `worker` is a guest: it does not join the ensemble, and only runs the
   * `tasks` of one `queue` (see {@link workFor}).
   *
   * @defaultValue `'member'`
   */
  readonly role?: 'member' | 'client' | 'worker'
  /**
   * Only with `role: 'client'`: the `ws:` or `wss:` address of a proxy in front of a gateway of
   * this ensemble. The invited page becomes a client of the gateway instead of another page.
   */
  readonly server?: string
}

/**
 * These two tables list the valid options. Each value has wrong names that users may try, for a
 * "did you mean" warning.
 */
const GUEST: WrongNames<GuestTerms> = {
  queue: '',
  tasks: 'task names',
  expires: 'expiry ttl',
  slots: 'concurrency',
  timeout: '',
  labels: 'tags',
}
const INVITATION: WrongNames<InvitationOptions> = {
  ...GUEST,
  page: 'url link href',
  role: 'kind',
  server: 'proxy gateway address',
}

/** Builds the invitation for a member or a client from a member's signaling setup. */
export function invitationOf(
  { key, name, urls }: SignalingSetup,
  id: EnsembleId,
  role: 'member' | 'client',
): Invitation {
  // Both keys are derived from the ensemble's secret. A member gets the root key. A client gets a
  // weaker key, with which it cannot become a member.
  const secret = (role === 'client' ? key?.client : key?.root) ?? null
  return { ensemble: name, id, role, secret, signaling: urls }
}

/** Implements `Keeper.invitation`. */
export async function invite(parts: KeeperParts, options: InvitationOptions): Promise<string> {
  const { page, role = 'member', server } = checkOptions(options, INVITATION)
  if (role !== 'member' && role !== 'client' && role !== 'worker')
    throw refuse('role', "must be 'member', 'client' or 'worker'")
  if (server !== undefined) {
    checkServer(server)
    if (role !== 'client') throw refuse('server', "is for clients: it needs role: 'client'")
  }
  const linkTo = (text: string): string => (page === undefined ? text : invitationLink(String(page), text))
  // This call throws if `page` is invalid, before anything is written to the tree.
  linkTo('')
  if (role === 'worker') return linkTo(writeInvitation(await inviteGuests(parts, options as GuestTerms)))
  warnOfUnused(options, Object.keys(GUEST), `it needs role: 'worker', and this link makes a ${role}, with all rights`)
  const invitation = await parts.backend.invitation(role)
  // A client of the gateway needs no key: the address includes any credentials that the proxy
  // needs.
  const to = server === undefined ? { device: parts.options.device } : { secret: null, signaling: [], server }
  return linkTo(writeInvitation({ ...invitation, ...to }))
}

/**
 * Creates a guest link, which is a znode with its own id and key, and returns the invitation for
 * it. In a guest's invitation, the field `ensemble` holds the queue's name, and `id` and `secret`
 * hold the link's id and key.
 */
async function inviteGuests({ options, context, backend }: KeeperParts, terms: GuestTerms): Promise<Invitation> {
  const route = await (await networkChunk()).routeForGuests(options)
  const { id, key, until } = await createLink(context, terms, (await backend.inspect(context.client)).ensembleId)
  return {
    ...{ role: 'worker', ensemble: terms.queue, id: id as EnsembleId, secret: fromBase64(key) },
    ...{ signaling: Array.isArray(options.signaling) ? options.signaling : [], route, until: until ?? undefined },
  }
}

/** Implements `Keeper.revoke`, by deleting the znode of the guest's link. */
export async function revoke({ context }: KeeperParts, link: string | URL): Promise<void> {
  const { role, ensemble: queue, id } = readInvitation(link)
  if (role !== 'worker') throw refuse('link', `is that of a ${role}, which only changeSecret can end`)
  await deleteNode(context.client, `${guestsPath(queue)}/${LINK}${id}`)
}

/**
 * Turns an invitation and the options of `Keeper.join` into the options for opening a keeper.
 * `Keeper.join` rejects with any error that this function throws.
 */
export async function joining(text: string | URL, options: Partial<KeeperOpenOptions>): Promise<CheckedOptions> {
  const invitation = readInvitation(text)
  const { ensemble, id, role, secret, signaling, server } = invitation
  if (role === 'worker') throw refuse('invitation', 'is that of a guest, which cannot join: give it to workFor')
  warnOfUnused(options, ['ensemble', 'role', 'secret', 'create', 'server'], 'the invitation sets it')
  const { server: _, ...own } = options
  if (server !== undefined) return checkOpenOptions({ ...own, role, ensemble, secret, server })
  const by = signaling.length > 0 ? { signaling } : {}
  const checked = checkOpenOptions({ ...by, ...own, role, ensemble, secret, create: 'never' })
  if (checked.signaling === undefined) await demandHere(invitation)
  return { ...checked, ...(role === 'client' && secret !== null ? { clientKey: secret } : {}), join: id }
}

/**
 * Throws `NoNode` unless this browser already knows the ensemble. It is called for invitations
 * without signaling servers, with which the page could never find a member in another browser.
 */
async function demandHere({ ensemble, id, device }: Invitation): Promise<void> {
  // If the page may not use storage, leave it to `Keeper.open` to report that.
  const here = await ensemblesHere(ensemble).catch(swallow(null))
  if (here === null || here.has(id)) return
  const where = device === undefined ? '' : `, on ${device}`
  const why = 'It names no signaling server, by which other browsers could find that one: give `signaling`.'
  throw new KeeperError('NoNode', `This link is good only in the browser that made it${where}. ${why}`)
}
