import { fromBase64, fromUtf8, toBase64, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { type EnsembleId, isEnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { ensemblesHere } from '../../member/local-data.ts'
import type { KeeperOpenOptions } from '../api.ts'
import type { Backend } from '../backend.ts'
import { type CheckedOptions, checkOpenOptions, checkServer, DEVICE_LENGTH_MAX, warnOfUnused } from '../options.ts'
import { urlOf } from '../page/url.ts'

/**
 * What a page needs to become a member or a client. Any page that has it can become one, because it
 * holds the secret, or the key of clients.
 */
export interface Invitation {
  /** The ensemble's name. */
  readonly ensemble: string
  readonly id: EnsembleId
  readonly role: 'member' | 'client'
  /**
   * For a member the secret; for a client the key of clients, with which it cannot become a member.
   * Null: the ensemble has no secret.
   */
  readonly secret: Uint8Array | null
  /** Addresses of signaling servers. Without one, only pages of the same browser can use it. */
  readonly signaling: readonly string[]
  /** The name of the device that made it. In the text only where there are no such addresses. */
  readonly device?: string | undefined
  /** The address of a proxy whose gateway serves the client. Then the others say nothing. */
  readonly server?: string | undefined
}

/** See `Keeper.invitation`. */
export interface InvitationOptions {
  /** The address of a page. The result is then a link to it, with the invitation after its `#`. */
  readonly page?: string | URL
  /** Whether the invited page runs a replica (`member`, the default) or is served by one. */
  readonly role?: 'member' | 'client'
  /**
   * Only with `role: 'client'`: the `ws:` or `wss:` address of a proxy before a gateway of this
   * ensemble. The page becomes a client of the gateway, not of a page.
   */
  readonly server?: string
}

const INVITATION: WrongNames<InvitationOptions> = {
  page: 'url link href',
  role: 'kind',
  server: 'proxy gateway address',
}
const PREFIX = 'tk1-'
const PARAMETER = 'tabkeeper'
const LENGTH_MAX = 8192

/** Gives a text without characters that would be escaped in a link. */
export function writeInvitation({ ensemble, id, role, secret, signaling, device, server }: Invitation): string {
  const to = server === undefined ? (signaling.length === 0 ? { d: device } : {}) : { w: server }
  const more = { ...(role === 'client' ? { r: role } : {}), ...to }
  const plain = { n: ensemble, i: id, ...more, s: secret === null ? null : toBase64(secret), u: signaling }
  const text = toBase64(utf8(JSON.stringify(plain)))
  return PREFIX + text.replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '')
}

/**
 * Puts the invitation into the fragment of the address, because browsers do not send that to
 * servers. It replaces an earlier invitation there; the rest of the fragment stays.
 */
export function invitationLink(page: string, invitation: string): string {
  const url = urlOf(page)
  if (url === null) throw refuse('page', 'must be a whole address')
  const rest = url.hash
    .slice(1)
    .replace(/(^|[?&])(?:tabkeeper=[^&]*&)+/g, '$1')
    .replace(/(?:^|[?&])tabkeeper=[^&]*$/, '')
  // If the fragment is the route of a client-side router, a `?` ends the route.
  const isRoute = /^!?\/[^?]*$/.test(rest)
  url.hash = `${rest}${rest === '' ? '' : isRoute ? '?' : '&'}${PARAMETER}=${invitation}`
  return url.href
}

/** Reads what `writeInvitation` or `invitationLink` has made. Throws `BadArguments`. */
export function readInvitation(text: string): Invitation {
  const encoded = encodedIn(text)
  const bytes = encoded === null ? null : fromBase64(encoded.replaceAll('-', '+').replaceAll('_', '/'))
  const read = bytes === null ? null : parse(bytes)
  if (read === null)
    throw new KeeperError('BadArguments', 'This is no invitation, or it was cut short.', { path: 'invitation' })
  return read
}

/** The invitation in a text or a link, without its prefix; null if there is none. */
function encodedIn(text: unknown): string | null {
  if (typeof text !== 'string' || text.length > LENGTH_MAX) return null
  const hash = urlOf(text)?.hash.slice(1) ?? null
  // If the fragment begins with a route, the invitation follows a `?`.
  const found = hash === null ? text.trim() : new URLSearchParams(hash.replaceAll('?', '&')).get(PARAMETER)
  return found?.startsWith(PREFIX) === true ? found.slice(PREFIX.length) : null
}

function parse(bytes: Uint8Array): Invitation | null {
  let value: unknown
  try {
    value = JSON.parse(fromUtf8(bytes))
  } catch {
    return null
  }
  if (typeof value !== 'object' || value === null) return null
  const { n, i, r, s, u, d, w } = value as { readonly [field in 'n' | 'i' | 'r' | 's' | 'u' | 'd' | 'w']?: unknown }
  if (typeof n !== 'string' || !isEnsembleId(i) || !(s === null || typeof s === 'string')) return null
  if (!Array.isArray(u) || !u.every((one): one is string => typeof one === 'string')) return null
  if ((r !== undefined && r !== 'client') || (w !== undefined && typeof w !== 'string')) return null
  const secret = s === null ? null : fromBase64(s)
  if (s !== null && secret === null) return null
  const device = typeof d === 'string' ? { device: d.slice(0, DEVICE_LENGTH_MAX) } : {}
  const server = w === undefined ? {} : { server: w }
  return { ensemble: n, id: i, role: r ?? 'member', secret, signaling: u, ...device, ...server }
}

/** See `Keeper.invitation`. `device`: the name of this one. */
export async function invite(
  backend: Pick<Backend, 'invitation'>,
  options: InvitationOptions,
  device: string | undefined,
): Promise<string> {
  const { page, role = 'member', server } = checkOptions(options, INVITATION)
  if (role !== 'member' && role !== 'client') throw refuse('role', "must be 'member' or 'client'")
  if (server !== undefined) {
    checkServer(server)
    if (role === 'member') throw refuse('server', "is for clients: it needs role: 'client'")
  }
  const invitation = await backend.invitation(role)
  // A client of the gateway needs no key: the address has what the proxy asks for.
  const to = server === undefined ? { device } : { secret: null, signaling: [], server }
  const text = writeInvitation({ ...invitation, ...to })
  return page === undefined ? text : invitationLink(String(page), text)
}

/**
 * The options of a page that opens an invitation: see `Keeper.join`, which rejects as this does.
 */
export async function joining(text: string, options: Partial<KeeperOpenOptions>): Promise<CheckedOptions> {
  const invitation = readInvitation(text)
  const { ensemble, id, role, secret, signaling, server } = invitation
  warnOfUnused(options, ['ensemble', 'role', 'secret', 'create', 'server'], 'the invitation says it')
  const { server: _, ...own } = options
  if (server !== undefined) return checkOpenOptions({ ...own, role, ensemble, secret, server })
  const by = signaling.length > 0 ? { signaling } : {}
  const checked = checkOpenOptions({ ...by, ...own, role, ensemble, secret, create: 'never' })
  if (checked.signaling === undefined) await demandHere(invitation)
  return { ...checked, ...(role === 'client' && secret !== null ? { clientKey: secret } : {}), join: id }
}

/**
 * Throws `NoNode` if no page that opens this invitation here could ever find a member: it names no
 * signaling server, and this browser knows nothing of the ensemble.
 */
async function demandHere({ ensemble, id, device }: Invitation): Promise<void> {
  // Where the page may store nothing, `Keeper.open` says so.
  const here = await ensemblesHere(ensemble).catch(() => null)
  if (here === null || here.has(id)) return
  const where = device === undefined ? '' : `, on ${device}`
  const why = 'It names no signaling server, by which other browsers could find that one.'
  throw new KeeperError('NoNode', `This link is good only in the browser that made it${where}. ${why}`)
}
