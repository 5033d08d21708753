// Tracks the ephemeral nodes by which a session may exclude others, such as those of its locks. A
// write of a session that ended with such a node must not be repeated in the next session.
import { ERROR_CODES } from '../base/errors.ts'
import type { MultiOp, MultiResult } from '../jute/multi.ts'
import { CREATE_FLAGS } from '../jute/opcodes.ts'
import type { Request } from '../jute/protocol.ts'
import type { ResponseKind } from '../jute/responses.ts'
import type { ZnodeClient } from './api.ts'
import { type AskTerms, failure } from './call.ts'

/**
 * The library's ephemeral nodes that grant the application nothing: the marks of writes, the timers
 * of leases, and the bookkeeping of task queues and files. Every other node counts.
 */
const BOOKKEEPING = /^\/tk\/(?:marks|leases|q|job-writers|guests|dispatchers|files|holders|fetchers)\//
/** Nodes that another session deletes stay in the set, so its size needs a limit. */
const PATHS_MAX = 10_000

/** The owned nodes of each client. */
export const ownedNodes: WeakMap<ZnodeClient, OwnedNodes> = new WeakMap()

function createsOwned(op: Request | MultiOp): boolean {
  if (op.kind !== 'create' && op.kind !== 'create2') return false
  const isEphemeral = op.flags === CREATE_FLAGS.ephemeral || op.flags === CREATE_FLAGS.ephemeralSequential
  return isEphemeral && !BOOKKEEPING.test(op.path)
}

/** A node counts from the request that creates it until the reply that confirms its deletion. */
export class OwnedNodes {
  readonly #paths = new Set<string>()
  /** The requests that may have created nodes which are not in `#paths`. */
  #uncertain = 0

  get isEmpty(): boolean {
    return this.#paths.size === 0 && this.#uncertain === 0
  }

  /**
   * Stops counting a node that excludes no other page, such as that of a member with a random id.
   */
  ignore(path: string): void {
    this.#paths.delete(path)
  }

  /** Returns terms that also record what the request's reply says about owned nodes. */
  track<K extends ResponseKind, T>(request: Request, terms: AskTerms<K, T>): AskTerms<K, T> {
    if (terms.write !== true) return terms
    const ops: readonly (Request | MultiOp)[] = request.kind === 'multi' ? request.ops : [request]
    const creates = ops.some(createsOwned) ? 1 : 0
    if (creates === 0 && (this.isEmpty || !ops.some((op) => op.kind === 'delete' && !BOOKKEEPING.test(op.path))))
      return terms
    this.#uncertain += creates
    return {
      ...terms,
      read: (response) => {
        this.#uncertain -= creates
        this.#applied(ops, request.kind === 'multi' ? (response as MultiResponse).results : [response as Result])
        return terms.read(response)
      },
      refused: (err) => {
        // With `ConnectionLoss`, the server does not know the outcome either.
        if (err !== ERROR_CODES.ConnectionLoss) this.#uncertain -= creates
        if (err === ERROR_CODES.NoNode && request.kind === 'delete') this.#paths.delete(request.path)
        if (terms.refused === undefined) throw failure(err, terms.path)
        return terms.refused(err)
      },
    }
  }

  #applied(ops: readonly (Request | MultiOp)[], results: readonly (Result | undefined)[]): void {
    if (results[0]?.kind === 'error') return
    for (const [at, op] of ops.entries()) {
      if (op.kind === 'delete') this.#paths.delete(op.path)
      if (!createsOwned(op)) continue
      // Only the result has the name of a sequential node.
      const path = results[at]?.path
      if (path === undefined || this.#paths.size >= PATHS_MAX) this.#uncertain++
      else this.#paths.add(path)
    }
  }
}

/** The result of one operation. If a `multi` fails, all its results have the kind `error`. */
type Result = { readonly kind?: MultiResult['kind']; readonly path?: string }
type MultiResponse = { readonly results: readonly Result[] }
