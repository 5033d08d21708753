// Tracks the ephemeral nodes by which a session may exclude others, such as those of its locks. A
// write of a session that ended with such a node must not continue in the next session.
//
// These are not counted: locks that were released or are only requested, some of several permits, a
// pending `take`, a place in a double barrier, task workers, jobs, files, members and services with
// a random id, cells, counters and leases.
import { ERROR_CODES } from '../base/errors.ts'
import type { MultiOp, MultiResult } from '../jute/multi.ts'
import { CREATE_FLAGS } from '../jute/opcodes.ts'
import { decodeResponse, type Request } from '../jute/protocol.ts'
import type { PendingCall } from './call.ts'

/**
 * A `write` changes the application's data. It is refused if the session ended while it excluded
 * other pages, because another page may have taken over before this one learned that it must stop
 * writing. A `fenced` write has a version or carries the guards of the page's locks and terms, so
 * only the session's other nodes count for it. `other` is a read, or a request for something new,
 * such as a lock.
 */
export type CallKind = 'write' | 'fenced' | 'other'

/**
 * The library's ephemeral nodes that grant the application nothing: the marks of writes, the timers
 * of leases, and the bookkeeping of task queues and files.
 */
const BOOKKEEPING = /^\/tk\/(?:marks|leases|q|job-writers|guests|dispatchers|files|holders|fetchers)\//
/**
 * The nodes that count only if their recipe claims them, because they may be mere requests or have
 * random names. Every other ephemeral node counts as soon as its request is sent.
 */
const CLAIMABLE = /^\/tk\/(?:locks|semaphores|elections|shares|takers|barriers|groups|partitions|services)\//
/** Nodes that another session deletes stay in the set, so its size needs a limit. */
const PATHS_MAX = 10_000

function createsOwned(op: Request | MultiOp): boolean {
  if (op.kind !== 'create' && op.kind !== 'create2') return false
  const isEphemeral = op.flags === CREATE_FLAGS.ephemeral || op.flags === CREATE_FLAGS.ephemeralSequential
  return isEphemeral && !BOOKKEEPING.test(op.path) && !CLAIMABLE.test(op.path)
}

/**
 * A node counts until it is disclaimed, or a reply confirms its deletion. So a hold still counts if
 * its signal has aborted on waking, and its callback has returned and left a write behind.
 */
export class OwnedNodes {
  readonly #paths = new Set<string>()
  /** The nodes of locks and terms. They do not count for `fenced` writes, which guards protect. */
  readonly #fenced = new Set<string>()
  /** The calls that create nodes and have no reply. Those that were sent may have been applied. */
  readonly #creating = new Set<PendingCall>()
  /** True if there may be nodes whose paths are not recorded. */
  #hasOthers = false

  get isEmpty(): boolean {
    return !this.mayCountFor('write')
  }

  /** True if a node may count for a call of this kind. */
  mayCountFor(kind: CallKind): boolean {
    if (kind === 'other') return false
    return this.countsFor(kind) || this.#hasOthers || [...this.#creating].some((call) => call.uncertain)
  }

  /** True if a node is known to count. Unlike `mayCountFor`, this takes constant time. */
  countsFor(kind: CallKind): boolean {
    return kind !== 'other' && (this.#paths.size > 0 || (kind === 'write' && this.#fenced.size > 0))
  }

  /** Returns the path of a node that is known to count. */
  firstFor(kind: CallKind): string | undefined {
    const [path] = this.#paths.size === 0 && kind === 'write' ? this.#fenced : this.#paths
    return path
  }

  /** Counts a claimed node only for the writes that carry no guards. */
  leaveToFence(path: string): void {
    if (this.#fenced.size < PATHS_MAX && this.#paths.delete(path)) this.#fenced.add(path)
  }

  /** Counts an existing node of this session, unless it is the library's bookkeeping. */
  claim(path: string): void {
    if (BOOKKEEPING.test(path)) return
    if (this.#paths.size < PATHS_MAX) this.#paths.add(path)
    else this.#hasOthers = true
  }

  /** Stops counting a node that still exists, but no longer grants the application anything. */
  disclaim(path: string): void {
    this.#paths.delete(path)
    this.#fenced.delete(path)
  }

  /** Records what the call's reply says about owned nodes, even if its caller has given up. */
  track(request: Request, call: PendingCall): void {
    if (!call.write) return
    const ops: readonly (Request | MultiOp)[] = request.kind === 'multi' ? request.ops : [request]
    if (ops.some(createsOwned)) this.#addCreating(call)
    else if (!ops.some((op) => op.kind === 'delete' && !BOOKKEEPING.test(op.path))) return
    call.onreply = (err, body) => {
      // With `ConnectionLoss`, the server does not know the outcome either.
      if (err === ERROR_CODES.ConnectionLoss) return
      if (err === 0) {
        const response = decodeResponse(body, call.kind)
        this.#applied(ops, request.kind === 'multi' ? (response as MultiResponse).results : [response as Result])
      } else if (err === ERROR_CODES.NoNode && request.kind === 'delete') this.disclaim(request.path)
      this.#creating.delete(call)
    }
  }

  #addCreating(call: PendingCall): void {
    if (this.#creating.size >= PATHS_MAX) {
      this.#hasOthers ||= [...this.#creating].some((one) => one.uncertain || !one.done)
      this.#creating.clear()
    }
    this.#creating.add(call)
  }

  #applied(ops: readonly (Request | MultiOp)[], results: readonly (Result | undefined)[]): void {
    if (results[0]?.kind === 'error') return
    for (const [at, op] of ops.entries()) {
      if (op.kind === 'delete') this.disclaim(op.path)
      if (!createsOwned(op)) continue
      // Only the result has the name of a sequential node.
      const path = results[at]?.path
      if (path === undefined) this.#hasOthers = true
      else this.claim(path)
    }
  }
}

/** The result of one operation. If a `multi` fails, all its results have the kind `error`. */
type Result = { readonly kind?: MultiResult['kind']; readonly path?: string }
type MultiResponse = { readonly results: readonly Result[] }
