// Validation of the arguments of public calls, and their conversion to the form used in requests.
// The parameter `argument` is always the name that the error message shows.

import { isBytes, utf8 } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import { parseIceServers } from '../base/ice-servers.ts'
import { LIMITS } from '../base/limits.ts'
import { PERMISSIONS } from '../jute/opcodes.ts'
import type { AclRecord } from '../jute/records.ts'
import type { Acl, CreateMode, Permission } from './api.ts'

/** TTLs are below this number of milliseconds, because `ephemeralOwner` has 40 bits for them. */
const TTL_END = 2 ** 40

/**
 * Returns a BadArguments error. `why` continues the sentence that starts with the argument's name:
 * `throw refuse('path', 'must start with /')`.
 */
export const refuse = (argument: string, why: string): KeeperError =>
  new KeeperError('BadArguments', `${argument} ${why}`, { path: argument })

/**
 * Throws BadArguments unless `path` is valid by ZooKeeper's rules (PathUtils.validatePath) and no
 * longer than `pathLengthMax`.
 */
export function checkPath(path: unknown, argument = 'path'): asserts path is string {
  if (typeof path !== 'string') throw refuse(argument, 'must be a string')
  if (path === '/') return
  const flaw = pathFlaw(path)
  if (flaw !== null) throw refuse(argument, `${JSON.stringify(path.slice(0, 200))} ${flaw}`)
}

function pathFlaw(path: string): string | null {
  if (!path.startsWith('/')) return 'must start with /'
  if (path.endsWith('/')) return 'must not end with /'
  if (path.length > LIMITS.pathLengthMax) return `is longer than ${LIMITS.pathLengthMax}`
  for (let i = 1; i < path.length; i++) {
    if (isForbidden(path.charCodeAt(i))) return 'has a forbidden character'
  }
  const badName = /\/(\.{0,2})(?:\/|$)/.exec(path)?.[1]
  if (badName === undefined) return null
  return badName === '' ? 'has an empty name' : 'has a relative name'
}

/**
 * True for a UTF-16 unit that ZooKeeper forbids in paths: control characters, surrogates, the
 * private use area, and U+FFF0 to U+FFFF.
 */
const isForbidden = (unit: number): boolean =>
  unit < 0x20 || (unit > 0x7e && unit < 0xa0) || (unit > 0xd7ff && unit < 0xf900) || unit > 0xffef

/**
 * Throws BadArguments unless a node can be created at this path. The server appends a number to the
 * path of a sequential node, so it may end with a slash.
 */
export function checkCreatePath(path: unknown, mode: CreateMode, argument = 'path'): asserts path is string {
  if (typeof path === 'string' && isSequential(mode)) checkPath(`${path}1`, argument)
  else checkPath(path, argument)
}

export const isSequential = (mode: CreateMode): boolean =>
  mode === 'persistentSequential' || mode === 'ephemeralSequential' || mode === 'persistentSequentialWithTtl'

export const hasTtl = (mode: CreateMode): boolean =>
  mode === 'persistentWithTtl' || mode === 'persistentSequentialWithTtl'

/** The names under which callers pass the condition of a write. */
interface Condition {
  readonly version?: unknown
  readonly ifVersion?: unknown
  readonly expectedVersion?: unknown
  readonly ifMatch?: unknown
}

/**
 * Returns the name under which the options have a condition. Throws BadArguments where a condition
 * would be dropped. `at` precedes the name in the error.
 */
export function conditionName(options: Condition, at = ''): 'version' | 'ifVersion' {
  for (const wrong of ['expectedVersion', 'ifMatch'] as const)
    if (options[wrong] !== undefined) throw refuse(at + wrong, 'is unknown: use version or ifVersion')
  const { version, ifVersion } = options
  if (ifVersion === undefined) return 'version'
  if (version === undefined || version === ifVersion) return 'ifVersion'
  throw refuse(`${at}ifVersion`, 'and version are the same option: give one of them')
}

/** Returns the version for a request. Without a condition it is −1, which matches any version. */
export function checkVersion(options: Condition, at = ''): number {
  const name = conditionName(options, at)
  const { [name]: version = -1 } = options
  if (typeof version !== 'number' || version !== (version | 0)) throw refuse(at + name, 'must be a 32-bit integer')
  return version
}

/**
 * Returns the TTL for a request in milliseconds, or 0 for modes without one. Throws BadArguments.
 */
export function checkTtl(ttl: unknown, mode: CreateMode, argument = 'ttl'): number {
  if (!hasTtl(mode)) {
    if (ttl !== undefined) throw refuse(argument, `cannot be used with the mode ${mode}`)
    return 0
  }
  if (typeof ttl !== 'number' || !Number.isInteger(ttl) || ttl < 1 || ttl >= TTL_END) {
    throw refuse(argument, 'must be an integer from 1 to 2^40 - 1 milliseconds')
  }
  return ttl
}

/**
 * Throws BadArguments unless the options are an object. In ZooKeeper's own clients, the argument in
 * that position is a version or a mode. If a caller passed one here, it would otherwise be ignored
 * silently.
 */
export function checkObject<T extends object>(value: T, argument: string): T {
  if (typeof value !== 'object' || value === null) throw refuse(argument, 'must be an object')
  return value
}

/**
 * Returns the value of a boolean option. Any falsy value means false. Truthy values other than
 * `true` throw BadArguments, because the string 'false', for example, would enable the option.
 */
export function checkFlag(value: unknown, argument: string): boolean {
  if (value === true || !value) return value === true
  throw refuse(argument, 'must be true or false')
}

/**
 * True if the value is a number or a numeric string within the bounds. Such strings come from input
 * fields and environment variables, and timers and comparisons accept them.
 */
export const isAmount = (value: unknown, min = 0, max: number = Number.POSITIVE_INFINITY): boolean =>
  (typeof value === 'number' || (typeof value === 'string' && value.trim() !== '')) &&
  Number(value) >= min &&
  Number(value) <= max

/**
 * Throws BadArguments unless an optional number is within the bounds. Undefined and null are
 * accepted, and stand for the option's default.
 */
export function checkAmount(value: unknown, argument: string, min = 0, max: number = Number.POSITIVE_INFINITY): void {
  if (value === undefined || value === null || isAmount(value, min, max)) return
  throw refuse(
    argument,
    `must be a number, ${max === Number.POSITIVE_INFINITY ? `${min} or more` : `${min} to ${max}`}`,
  )
}

/** Checks the option `iceServers`. An unusable URL is no error: it is left out, with a notice. */
export function checkIceOption(servers: unknown): void {
  if (typeof servers === 'function' || (typeof servers === 'object' && !parseIceServers(servers).isMalformed)) return
  throw refuse('iceServers', 'must be an array of { urls }, or a function that returns one')
}

/** True if the value is an AbortSignal or undefined. */
export const isSignal = (signal: AbortSignal | undefined): boolean =>
  signal === undefined || typeof signal?.addEventListener === 'function'

/** Returns the option `signal`. Throws BadArguments unless it is an AbortSignal or undefined. */
export function checkSignal(signal: AbortSignal | undefined): AbortSignal | undefined {
  if (!isSignal(signal)) throw refuse('signal', 'must be an AbortSignal')
  return signal
}

/**
 * Returns a node's data as bytes, or null for no data. Throws BadArguments, also for undefined,
 * because the caller may have forgotten the argument.
 */
export function checkData(data: unknown, argument = 'data'): Uint8Array | null {
  if (data === null) return null
  if (typeof data === 'string') return utf8(data)
  if (isBytes(data)) return data
  throw refuse(argument, 'must be a Uint8Array, a string or null')
}

const ALL_PERMISSIONS: readonly Permission[] = ['create', 'delete', 'read', 'write', 'admin']

/** The default ACL: everyone has all permissions. */
export const EVERYONE: readonly Acl[] = [{ scheme: 'world', id: 'anyone', permissions: ALL_PERMISSIONS }]

/** Converts an ACL to its wire format. Throws BadArguments. */
export function checkAcl(acl: unknown, argument = 'acl'): AclRecord[] {
  if (!Array.isArray(acl)) throw refuse(argument, 'must be an array')
  return acl.map((entry: Partial<Acl> | null, i) => {
    const { scheme, id, permissions } = entry ?? {}
    if (typeof scheme !== 'string' || typeof id !== 'string' || !Array.isArray(permissions)) {
      throw refuse(`${argument}[${i}]`, 'must have scheme, id and permissions')
    }
    let perms = 0
    for (const permission of permissions as Permission[]) {
      if (!ALL_PERMISSIONS.includes(permission)) {
        throw refuse(`${argument}[${i}].permissions`, `must be create, delete, read, write or admin, not ${permission}`)
      }
      perms |= PERMISSIONS[permission]
    }
    return { scheme, id, perms }
  })
}

/** Converts an ACL from its wire format to the public one. */
export const showAcl = (acl: readonly AclRecord[]): Acl[] =>
  acl.map(({ scheme, id, perms }) => ({
    scheme,
    id,
    permissions: ALL_PERMISSIONS.filter((permission) => perms & PERMISSIONS[permission]),
  }))
