import { KeeperError } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import { encodeRequest, type Request } from '../jute/protocol.ts'
import type { ResponseKind } from '../jute/responses.ts'
import { isSignal, refuse } from './arguments.ts'
import { type AskTerms, Call, type PendingCall } from './call.ts'
import { OwnedNodes } from './owned-nodes.ts'

export { failure } from './call.ts'

/** Encodes typed requests, wraps them in calls, and submits these to the session. */
export class Requests {
  readonly #submit: (call: PendingCall, request: Request) => void
  readonly owned: OwnedNodes = new OwnedNodes()

  constructor(submit: (call: PendingCall, request: Request) => void) {
    this.#submit = submit
  }

  /**
   * Sends the request, and resolves with its reply as converted by `terms.read`. Throws the same
   * errors as `prepare`.
   */
  ask<K extends ResponseKind, T>(request: Request & { readonly kind: K }, terms: AskTerms<K, T>): Promise<T> {
    const call = this.prepare(request, terms)
    this.#submit(call, request)
    return call.promise
  }

  /**
   * Creates the call without sending it. The packet's xid is 0 until the connection fills it in.
   * Throws BadArguments for an invalid `signal`, and TooLarge if the packet exceeds the size limit.
   */
  prepare<K extends ResponseKind, T>(request: Request & { readonly kind: K }, terms: AskTerms<K, T>): Call<K, T> {
    const { path, signal, settled } = terms
    const packet = encodeRequest(0, request)
    if (!isSignal(signal)) {
      // No call is created, so run the caller's cleanup here.
      settled?.()
      throw refuse('signal', 'must be an AbortSignal')
    }
    if (packet.length > LIMITS.packetBytesMax) {
      settled?.()
      const size = `the request has ${packet.length} bytes, ${LIMITS.packetBytesMax} are allowed`
      throw new KeeperError('TooLarge', path === undefined ? size : `${path}: ${size}`, { path })
    }
    const call = new Call(packet, request, terms)
    this.owned.track(request, call)
    return call
  }
}
