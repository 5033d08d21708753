import { fromBase64, fromUtf8, toBase64, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { type EnsembleId, isEnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { ensemblesHere } from '../../member/local-data.ts'
import type { SignalingSetup } from '../../member/signaling-setup.ts'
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
const LENGTH_MAX = 16_384
const CLOSING_BRACE = 0x7d

/** The invitation that a member with this signaling makes. */
export function invitationOf(
  { key, name, urls }: SignalingSetup,
  id: EnsembleId,
  role: Invitation['role'],
): Invitation {
  const secret = (role === 'client' ? key?.client : key?.root) ?? null
  return { ensemble: name, id, role, secret, signaling: urls }
}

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

/** Reads the invitation in a text or an address. Throws `BadArguments`. */
export function readInvitation(text: string | URL): Invitation {
  const found = findInvitation(text)
  if (found !== null) return found
  throw new KeeperError('BadArguments', 'There is no invitation in this text.', { path: 'invitation' })
}

/**
 * Finds what `writeInvitation` has made anywhere in a text, also after a mail program has
 * percent-encoded, wrapped or quoted it. Null: there is none. Throws `BadArguments` if there is
 * only a damaged one.
 */
export function findInvitation(given: string | URL): Invitation | null {
  const text = given instanceof URL ? given.href : given
  if (typeof text !== 'string' || !/tk1|tabkeeper/.test(text)) return null
  if (text.length > LENGTH_MAX) throw refuse('invitation', `is in a text of more than ${LENGTH_MAX} characters`)
  const plain = text
    .replace(/%(?:25)*([0-7][\da-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    .replace(/[\u00ad\u200b-\u200d]|=?[ \t]?\r?\n[> \t]*/g, '')
  // The JSON of every invitation begins with `{"`, which is `eyJ` in base64.
  const candidates = [...plain.matchAll(/tk1-(eyJ[\w-]*)/g)].map(([, encoded = '']) => encoded)
  // A link that was made from another link has the newer invitation last.
  for (const encoded of candidates.reverse()) {
    const read = parseStart(encoded)
    if (read !== null) return read
  }
  if (candidates.length === 0 && !plain.includes(`${PARAMETER}=`)) return null
  throw new KeeperError('BadArguments', 'This invitation was cut short or changed: ask for it again.', {
    path: 'invitation',
  })
}

/**
 * The words of a mail's next line may stick to an invitation, so this looks for the end of its
 * JSON.
 */
function parseStart(encoded: string): Invitation | null {
  const whole = encoded.slice(0, encoded.length % 4 === 1 ? -1 : undefined)
  const bytes = Uint8Array.from(atob(whole.replaceAll('-', '+').replaceAll('_', '/')), (one) => one.charCodeAt(0))
  for (let end = bytes.indexOf(CLOSING_BRACE); end >= 0; end = bytes.indexOf(CLOSING_BRACE, end + 1)) {
    const read = parse(bytes.subarray(0, end + 1))
    if (read !== null) return read
  }
  return null
}

/** The address without the invitation that `invitationLink` has put into it. */
export const withoutInvitation = (address: string): string =>
  address.replace(/(#\/?|[?&]|%23|%3F)?tabkeeper(?:=|%3D)[\w-]*(&?)/gi, (_, before = '', after) =>
    after ? before : '',
  )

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
export async function joining(text: string | URL, options: Partial<KeeperOpenOptions>): Promise<CheckedOptions> {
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
  const why = 'It names no signaling server, by which other browsers could find that one: give `signaling`.'
  throw new KeeperError('NoNode', `This link is good only in the browser that made it${where}. ${why}`)
}
