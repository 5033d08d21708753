import { swallow } from '../base/debug.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import { decodeReply } from '../jute/protocol.ts'
import { DecodeError } from '../jute/reader.ts'
import type { PendingCall } from './call.ts'
import { microtask } from './microtask.ts'

/**
 * Asks this page's replica to answer these requests without a session. Resolves with the replies in
 * the same order, with null for a request that needs a session.
 */
export type AskOffline = (packets: readonly Uint8Array[]) => Promise<readonly (Uint8Array | null)[]>

/**
 * Answers reads from the page's own replica while the client has no connection. A replica that
 * cannot serve clients, for example without a quorum, accepts no connection. It can still answer
 * plain reads, which set no watch and need no session. Concurrent calls are sent to it as one
 * batch.
 */
export class OfflineReads {
  readonly #ask: AskOffline
  readonly #isAway: () => boolean
  readonly #lastZxid: () => Zxid
  readonly #answered: () => void
  #calls: PendingCall[] = []
  /** The highest zxid of any offline reply so far. */
  #newestAnswer: Zxid = ZXID_NONE

  /**
   * `isAway` returns true while the session is waiting for a connection. `lastZxid` returns the
   * newest change that the session has seen. `answered` is called when some waiting calls may have
   * settled.
   */
  constructor(ask: AskOffline, isAway: () => boolean, lastZxid: () => Zxid, answered: () => void) {
    this.#ask = ask
    this.#isAway = isAway
    this.#lastZxid = lastZxid
    this.#answered = answered
  }

  add(call: PendingCall): void {
    if (!call.isPlainRead || call.done) return
    this.#calls.push(call)
    if (this.#calls.length === 1) microtask(() => void this.#flush())
  }

  async #flush(): Promise<void> {
    const calls = this.#calls
    this.#calls = []
    // If the replica cannot answer, the calls wait for the next connection.
    const replies = await this.#ask(calls.map(({ packet }) => packet)).catch(swallow([]))
    // Either a new connection has taken over the calls, or the session has ended and rejected them.
    if (!this.#isAway()) return
    for (const [at, call] of calls.entries()) this.#reply(call, replies[at] ?? null)
    this.#answered()
  }

  #reply(call: PendingCall, packet: Uint8Array | null): void {
    if (packet === null) return
    try {
      const { header, body } = decodeReply(packet)
      // A session never reads an older state than it has read before.
      if (header.zxid < this.#lastZxid() || header.zxid < this.#newestAnswer) return
      this.#newestAnswer = header.zxid as Zxid
      call.reply(header.err, body)
    } catch (error) {
      // Without a readable reply the call waits for the next connection.
      if (!(error instanceof DecodeError)) throw error
    }
  }
}
