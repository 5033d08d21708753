import { _SHA1 } from '@noble/hashes/legacy.js'
import { toBase64, utf8 } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import { PERMISSIONS } from '../jute/opcodes.ts'
import type { AclRecord } from '../jute/records.ts'
import { IpRanges, ipMatches, isIpPattern } from './ip.ts'

export type Acls = readonly AclRecord[]

export const OPEN_ACL: Acls = Object.freeze([{ perms: PERMISSIONS.all, scheme: 'world', id: 'anyone' }])
export const READ_ACL: Acls = Object.freeze([{ perms: PERMISSIONS.read, scheme: 'world', id: 'anyone' }])

/** An identity of a connection: `digest:user:hash`, `key:hash`, `ip:address` or `super:`. */
export interface Identity {
  readonly scheme: string
  readonly id: string
}

/**
 * True for the identities that a client proves with an `auth` packet and that an ACL can name. An
 * ACL entry with the scheme `auth` stands for all such identities of the session. `super` is not
 * among them, because it passes every check without being named.
 */
const isProved = ({ scheme }: Identity): boolean => scheme === 'digest' || scheme === 'key'

/** The library's own `sha1` would add its checks of options to every page's download. */
const sha1 = (bytes: Uint8Array): Uint8Array => new _SHA1().update(bytes).digest()

/**
 * `user:password` → `user:base64(sha1(user:password))`. ZooKeeper:
 * DigestAuthenticationProvider.generateDigest.
 */
export const digestId = (userPassword: string): string =>
  `${userPassword.split(':', 1)[0] ?? ''}:${toBase64(sha1(utf8(userPassword)))}`

const KEY_ID = /^[A-Za-z0-9+/]{43}=$/

/**
 * True if the ACL grants one of `perms` to one of these identities. An empty ACL allows everything.
 * ZooKeeper: PrepRequestProcessor.checkACL.
 */
export function allows(acl: Acls, perms: number, identities: readonly Identity[]): boolean {
  if (acl.length === 0) return true
  if (acl.length > SHORT) {
    if ((rightsOf(acl).of(identities) & perms) !== 0) return true
  } else for (const entry of acl) if ((entry.perms & perms) !== 0 && matches(entry, identities)) return true
  return identities.some((identity) => identity.scheme === 'super')
}

/** ACLs of up to this many entries are searched linearly; longer ones get an index. */
const SHORT = 8

function matches(entry: AclRecord, identities: readonly Identity[]): boolean {
  if (entry.scheme === 'world') return entry.id === 'anyone'
  return identities.some(
    (one) =>
      one.scheme === entry.scheme &&
      (one.scheme === 'ip' ? ipMatches(one.id, entry.id) : isProved(one) && one.id === entry.id),
  )
}

/**
 * An index of an ACL by the identities that it names. An ACL may be as long as a packet, and is
 * checked for each read and each watch; a linear search could take a quarter of a second.
 */
class Rights {
  #everybody = 0
  readonly #named = new Map<string, number>()
  readonly #ranges = new IpRanges()

  constructor(acl: readonly AclRecord[]) {
    for (const { scheme, id, perms } of acl) {
      if (scheme === 'ip') this.#ranges.add(id, perms)
      else if (scheme !== 'world') this.#named.set(nameOf({ scheme, id }), this.#namedAs({ scheme, id }) | perms)
      else if (id === 'anyone') this.#everybody |= perms
    }
  }

  /** Returns the union of the permissions of these identities. */
  of(identities: readonly Identity[]): number {
    let perms = this.#everybody
    for (const one of identities) {
      if (one.scheme === 'ip') perms |= this.#ranges.givenTo(one.id)
      else if (isProved(one)) perms |= this.#namedAs(one)
    }
    return perms
  }

  #namedAs(one: Identity): number {
    return this.#named.get(nameOf(one)) ?? 0
  }
}

const nameOf = ({ scheme, id }: Identity): string => `${scheme}:${id}`

/** Caches the index of each ACL. It stays valid, because ACLs are immutable. */
const indexes = new WeakMap<readonly AclRecord[], Rights>()

function rightsOf(acl: readonly AclRecord[]): Rights {
  const before = indexes.get(acl)
  if (before !== undefined) return before
  const rights = new Rights(acl)
  indexes.set(acl, rights)
  return rights
}

/** Returns the approximate size of the list in a txn, in bytes. */
export const aclBytes = (acl: readonly Identity[]): number =>
  acl.reduce((sum, { scheme, id }) => sum + 12 + scheme.length + id.length, 0)

/**
 * Normalizes an ACL for storage: removes duplicates, then replaces `auth` entries by the session's
 * identities. Returns null if the ACL is invalid (InvalidACL). ZooKeeper:
 * PrepRequestProcessor.fixupACL.
 */
export function fixedAcl(acl: Acls, identities: readonly Identity[]): Acls | null {
  if (acl.length === 1 && acl[0]?.scheme === 'world') return acl[0].id === 'anyone' ? acl : null
  const out: AclRecord[] = []
  let bytes = 0
  const seen = new Set<string>()
  for (const entry of acl) {
    const key = `${entry.perms}:${entry.scheme}:${entry.id}`
    if (seen.has(key)) continue
    seen.add(key)
    if (entry.scheme === 'auth') {
      // Each `auth` entry expands to all these identities, so limit the total size.
      const own = identities.filter(isProved)
      bytes += aclBytes(own)
      if (own.length === 0 || bytes > LIMITS.packetBytesMax) return null
      for (const { scheme, id } of own) out.push({ perms: entry.perms, scheme, id })
    } else if (isValidEntry(entry)) out.push(entry)
    else return null
  }
  return out.length === 0 ? null : out
}

function isValidEntry({ scheme, id }: AclRecord): boolean {
  if (scheme === 'world') return id === 'anyone'
  if (scheme === 'ip') return isIpPattern(id)
  if (scheme === 'key') return KEY_ID.test(id)
  return scheme === 'digest' && hasTwoParts(id)
}

/**
 * True if Java's `split(":")`, which ZooKeeper uses to validate a digest id, would yield two parts.
 * That method drops trailing empty parts. This avoids a regular expression, which would be very
 * slow on an id with a million colons.
 */
function hasTwoParts(id: string): boolean {
  let end = id.length
  while (id[end - 1] === ':') end--
  const colon = id.indexOf(':')
  return colon !== -1 && colon < end && id.lastIndexOf(':', end - 1) === colon
}

/** Returns the ACL as shown to a session without the ADMIN permission: without password hashes. */
export const maskedAcl = (acl: Acls): Acls =>
  acl.map((entry) => (entry.scheme === 'digest' ? { ...entry, id: `${entry.id.split(':', 1)[0]}:x` } : entry))

/** Interns the open ACL, which almost every node has, so that they all share one object. */
export const sharedAcl = (acl: Acls): Acls => {
  const only = acl.length === 1 ? acl[0] : undefined
  return only?.perms === PERMISSIONS.all && only.scheme === 'world' ? OPEN_ACL : acl
}
