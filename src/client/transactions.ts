import { ERROR_CODES, errorName, KeeperError } from '../base/errors.ts'
import { LAST_CHANGE, type LastChangeCheck } from '../base/last-change.ts'
import type { MultiOp, MultiReadOp, MultiResult } from '../jute/multi.ts'
import { CREATE_FLAGS } from '../jute/opcodes.ts'
import type { CreateMode, CreateOptions, Data, Op, OpResult, ReadOp, ReadOpResult } from './api.ts'
import {
  checkAcl,
  checkCreatePath,
  checkData,
  checkPath,
  checkTtl,
  checkVersion,
  EVERYONE,
  hasTtl,
  refuse,
} from './arguments.ts'
import type { Chroot } from './chroot.ts'
import type { CheckNames } from './options.ts'

/**
 * Builds the request for a `create`. `kind` is the request kind to use, unless the mode is a
 * container or TTL mode, which have their own kinds. In a `multi`, `at` is the prefix for error
 * messages, such as `ops[2].`. Throws BadArguments.
 */
export function createOp<K extends 'create' | 'create2'>(
  path: string,
  data: Data | undefined,
  options: CreateOptions,
  chroot: Chroot,
  kind: K,
  at = '',
): MultiOp & { readonly kind: K | 'createContainer' | 'createTTL' } {
  const mode: CreateMode = options.mode ?? 'persistent'
  if (!Object.hasOwn(CREATE_FLAGS, mode))
    throw refuse(`${at}mode`, `must be one of ${Object.keys(CREATE_FLAGS).join(', ')}, not ${String(mode)}`)
  checkCreatePath(path, mode, `${at}path`)
  const record = {
    path: chroot.absolute(path),
    data: checkData(data ?? null, `${at}data`),
    acl: checkAcl(options.acl ?? EVERYONE, `${at}acl`),
    flags: CREATE_FLAGS[mode],
  }
  const ttl = checkTtl(options.ttl, mode, `${at}ttl`)
  if (hasTtl(mode)) return { kind: 'createTTL', ...record, ttl }
  if (mode === 'container') return { kind: 'createContainer', ...record }
  return { kind, ...record } as MultiOp & { readonly kind: K }
}

export function checkDeletePath(path: unknown): asserts path is string {
  checkPath(path, 'path')
  if (path === '/') throw refuse('path', 'the root cannot be deleted')
}

/**
 * Builds the operations of a `multi` request. Throws BadArguments for malformed operations. An
 * operation on `/` is sent, and the server decides whether it is allowed.
 */
export function multiOps(
  ops: readonly Op[],
  chroot: Chroot,
  checkNames?: CheckNames,
  { hasAdditions = false } = {},
): MultiOp[] {
  if (!Array.isArray(ops)) throw refuse('ops', 'must be an array')
  return (ops as readonly Op[]).map((op, i) => {
    if (typeof op !== 'object' || op === null) throw refuse(`ops[${i}]`, 'must be an object with op and path')
    const at = `ops[${i}].`
    checkNames?.op(op, `ops[${i}]`)
    const target = (change: Exclude<Op, { readonly op: 'create' }>) => {
      checkPath(change.path, `${at}path`)
      return { path: chroot.absolute(change.path), version: checkVersion(change, at) }
    }
    switch (op.op) {
      case 'create':
        return createOp(op.path, op.data, op, chroot, 'create', at)
      case 'setData':
        return { kind: 'setData', ...target(op), data: checkData(op.data, `${at}data`) }
      case 'delete':
        return { kind: 'delete', ...target(op) }
      case 'check': {
        const { path, version } = target(op)
        const mzxid = hasAdditions ? (op as LastChangeCheck)[LAST_CHANGE] : undefined
        return mzxid === undefined ? { kind: 'check', path, version } : { kind: 'checkZxid', path, mzxid }
      }
      default:
        throw refuse(`${at}op`, `cannot be used in a multi: ${String((op as { op: unknown }).op)}`)
    }
  })
}

export function multiReadOps(ops: readonly ReadOp[], chroot: Chroot, checkNames?: CheckNames): MultiReadOp[] {
  if (!Array.isArray(ops)) throw refuse('ops', 'must be an array')
  return (ops as readonly ReadOp[]).map((op, i) => {
    if (typeof op !== 'object' || op === null) throw refuse(`ops[${i}]`, 'must be an object with op and path')
    if (op.op !== 'getData' && op.op !== 'getChildren') {
      throw refuse(`ops[${i}].op`, `cannot be used in a multiRead: ${String((op as { op: unknown }).op)}`)
    }
    checkNames?.op(op, `ops[${i}]`)
    checkPath(op.path, `ops[${i}].path`)
    return { kind: op.op, path: chroot.absolute(op.path), watch: false }
  })
}

/**
 * Converts the results of a `multi` to their public form. If the transaction failed, throws the
 * error of the failed operation, with the codes of all operations in `results`.
 */
export function multiResults(results: readonly MultiResult[], paths: readonly string[], chroot: Chroot): OpResult[] {
  const codes = results.map((result) => (result.kind === 'error' ? result.err : 0))
  // Operations before the failed one have the code 0, and those after it RuntimeInconsistency.
  const failed = codes.findIndex((err) => err !== 0 && err !== ERROR_CODES.RuntimeInconsistency)
  const at = failed === -1 ? codes.findIndex((err) => err !== 0) : failed
  if (at !== -1) {
    throw new KeeperError(errorName(codes[at] as number), undefined, {
      path: paths[at],
      outcome: 'not-applied',
      results: codes.map(errorName),
    })
  }
  return results.map((result) => showResult(result, chroot))
}

/** Converts the result of one operation to its public form. */
function showResult(result: MultiResult, chroot: Chroot): OpResult {
  switch (result.kind) {
    case 'create':
      return { op: 'create', path: chroot.relative(result.path), stat: null }
    case 'create2':
      return { op: 'create', path: chroot.relative(result.path), stat: result.stat }
    case 'setData':
      return { op: 'setData', stat: result.stat }
    case 'delete':
    case 'check':
      return { op: result.kind }
    default:
      throw new KeeperError('MarshallingError', `a ${result.kind} result in the reply to a multi`)
  }
}

export const multiReadResults = (results: readonly MultiResult[]): ReadOpResult[] =>
  results.map((result) => {
    switch (result.kind) {
      case 'getData':
        return { op: 'getData', data: result.data?.slice() ?? null, stat: result.stat }
      case 'getChildren':
        return { op: 'getChildren', children: [...result.children].sort() }
      case 'error':
        return { op: 'error', error: errorName(result.err) }
      default:
        throw new KeeperError('MarshallingError', `a ${result.kind} result in the reply to a multiRead`)
    }
  })
