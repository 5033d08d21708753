// Encodes an invitation as text (`tk1-` and base64url of JSON), and finds such a text in a link or
// message. People save links, so the format must stay readable in every version.
import { EMPTY, fromBase64, fromBase64Url, fromUtf8, toBase64, toBase64Url, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { type EnsembleId, isEnsembleId } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import type { SignalingSetup } from '../../member/signaling-setup.ts'
import { clientKeysOf } from '../../signaling/member-key.ts'
import { urlOf } from '../../tab/page/url.ts'
import { DEVICE_LENGTH_MAX } from '../options.ts'

/**
 * The data that a page needs to become a member (which runs a replica), a client (which has only a
 * session) or a guest (role `worker`, which only runs tasks). It includes the secret or a key, so
 * anyone who has it can join.
 */
export interface Invitation {
  /**
   * The ensemble's name and id. For a guest, they are the queue's name and the id of the invitation
   * link.
   */
  readonly ensemble: string
  readonly id: EnsembleId
  /** Every saved link for guests names their role `worker`, so that name must stay. */
  readonly role: 'member' | 'client' | 'worker'
  /**
   * The secret for a member. For a client or guest, a key that does not allow membership. Null if
   * the ensemble has no secret.
   */
  readonly secret: Uint8Array | null
  /** Only for a client with a key: the public key by which it recognizes members. */
  readonly memberKey?: Uint8Array | undefined
  /**
   * The addresses of signaling servers. Without any, the invitation works only in the same browser.
   */
  readonly signaling: readonly string[]
  /** The name of the inviting device. It is encoded only if `signaling` is empty. */
  readonly device?: string | undefined
  /**
   * The address of a proxy whose gateway serves the client. If set, `secret` and `signaling` are
   * unused.
   */
  readonly server?: string | undefined
  /**
   * Only for a guest: `route` is the hash by which signaling servers know the ensemble's name (see
   * `routeOf`), and `until` is when the invitation expires, in milliseconds since 1970.
   */
  readonly route?: string | undefined
  readonly until?: number | undefined
  /** True if the ensemble's name has the form of a group's, but `openGroup` did not generate it. */
  readonly isAppNamed?: true | undefined
}

const PREFIX = 'tk1-'
const PARAMETER = 'tabkeeper'
const LENGTH_MAX = 16_384
const MEMBER_KEY_BYTES = 65
const CLOSING_BRACE = 0x7d

/** Builds the invitation for a member or a client from a member's signaling setup. */
export function invitationOf(
  { key, name, urls }: SignalingSetup,
  id: EnsembleId,
  role: 'member' | 'client',
): Invitation {
  const invitation = { ensemble: name, id, role, secret: key?.root ?? null, signaling: urls }
  if (role === 'member' || key === null) return invitation
  // A client gets keys with which it can neither become a member nor pose as one.
  const { shared, member } = clientKeysOf(key)
  return { ...invitation, secret: shared, memberKey: member }
}

/** Encodes an invitation, using only characters that need no escaping in a URL. */
export function writeInvitation(invitation: Invitation): string {
  const { ensemble, id, role, secret, memberKey, signaling, device, server, route, until, isAppNamed } = invitation
  const to = server === undefined ? (signaling.length === 0 ? { d: device } : {}) : { w: server }
  const more = {
    ...(role === 'member' ? {} : { r: role }),
    ...to,
    o: route,
    x: until,
    a: isAppNamed,
    k: memberKey && toBase64(memberKey),
  }
  const plain = { n: ensemble, i: id, ...more, s: secret === null ? null : toBase64(secret), u: signaling }
  return PREFIX + toBase64Url(utf8(JSON.stringify(plain)))
}

/**
 * Puts the invitation into the URL's fragment, because browsers do not send fragments to servers.
 * It replaces any earlier invitation there, and keeps the rest of the fragment.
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
 * Finds an encoded invitation anywhere in a text, even after a mail program has percent-encoded,
 * wrapped or quoted it. Returns null if there is none. Throws `BadArguments` if there is only a
 * damaged one.
 */
export function findInvitation(given: string | URL): Invitation | null {
  const text = given instanceof URL ? given.href : given
  if (typeof text !== 'string' || !/tk1|tabkeeper/.test(text)) return null
  if (text.length > LENGTH_MAX) throw refuse('invitation', `is in a text of more than ${LENGTH_MAX} characters`)
  // Undo percent-encoding, even if repeated. Then remove invisible characters, and line breaks
  // together with the `>` that quotes the next line of a mail.
  const plain = text
    .replace(/%(?:25)*([0-7][\da-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    .replace(/[\u00ad\u200b-\u200d]|=?[ \t]?\r?\n[> \t]*/g, '')
  // The JSON of every invitation begins with `{"`, which is `eyJ` in base64.
  const candidates = [...plain.matchAll(/tk1-(eyJ[\w-]*)/g)].map(([, encoded = '']) => encoded)
  // Try the last one first: a link that was made from another link has the newer invitation at its
  // end.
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
 * Parses the invitation at the start of `encoded`. Joining wrapped lines may have appended the next
 * words of a mail, so this tries each `}` as the end of the JSON.
 */
function parseStart(encoded: string): Invitation | null {
  // The decoder refuses a text that ends within a group of four characters with bits left over, as
  // appended words do. So zero bits (`A`) fill the last group.
  const bytes = fromBase64Url(encoded.padEnd(Math.ceil(encoded.length / 4) * 4, 'A')) ?? EMPTY
  for (let end = bytes.indexOf(CLOSING_BRACE); end >= 0; end = bytes.indexOf(CLOSING_BRACE, end + 1)) {
    const read = parse(bytes.subarray(0, end + 1))
    if (read !== null) return read
  }
  return null
}

/** Returns the URL without the invitation that `invitationLink` added. */
export const withoutInvitation = (address: string): string =>
  address.replace(/(#\/?|[?&]|%23|%3F)?tabkeeper(?:=|%3D)[\w-]*(&?)/gi, (_, before = '', after) =>
    after ? before : '',
  )

/**
 * Validates an invitation's JSON, whose one-letter fields `writeInvitation` defines. Returns null
 * if it is invalid.
 */
function parse(bytes: Uint8Array): Invitation | null {
  let value: unknown
  try {
    value = JSON.parse(fromUtf8(bytes))
  } catch {
    return null
  }
  if (typeof value !== 'object' || value === null) return null
  const { n, i, r, s, u, d, w, o, x, a, k } = value as { readonly [field: string]: unknown }
  if (typeof n !== 'string' || !isEnsembleId(i) || !(s === null || typeof s === 'string')) return null
  if (!Array.isArray(u) || !u.every((one): one is string => typeof one === 'string')) return null
  if ((r !== undefined && r !== 'client' && r !== 'worker') || (w !== undefined && typeof w !== 'string')) return null
  const secret = s === null ? null : fromBase64(s)
  if (s !== null && secret === null) return null
  const memberKey = typeof k === 'string' ? fromBase64(k) : undefined
  if (memberKey === null || (memberKey !== undefined && memberKey.length !== MEMBER_KEY_BYTES)) return null
  const device = typeof d === 'string' ? { device: d.slice(0, DEVICE_LENGTH_MAX) } : {}
  const server = w === undefined ? {} : { server: w }
  const guest = { ...(typeof o === 'string' && { route: o }), ...(typeof x === 'number' && { until: x }) }
  const origin = a === true ? ({ isAppNamed: true } as const) : {}
  const keys = { secret, ...(memberKey && { memberKey }) }
  return { ensemble: n, id: i, role: r ?? 'member', ...keys, signaling: u, ...device, ...server, ...guest, ...origin }
}
