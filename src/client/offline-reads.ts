import { swallow } from '../base/debug.ts'
import type { Zxid } from '../base/zxid.ts'
import { decodeReply, encodeRequest } from '../jute/protocol.ts'
import { DecodeError } from '../jute/reader.ts'
import type { PendingCall } from './call.ts'
import type { EventCursor } from './event-cursor.ts'
import { microtask } from './microtask.ts'

/**
 * Asks this page's replica to answer these requests without a session. Resolves with the replies in
 * the same order, with null for a request that needs a session.
 */
export type AskOffline = (packets: readonly Uint8Array[]) => Promise<readonly (Uint8Array | null)[]>

/** A request that every tree answers. The reply's header has the tree's zxid. */
export const ZXID_PROBE: Uint8Array = /* @__PURE__ */ encodeRequest(0, { kind: 'exists', path: '/', watch: false })

/** The requests whose last byte is the flag that sets a one-shot watch. */
const WATCHED_READS = ['exists', 'getData', 'getChildren2']
/** The requests that only set or remove a watch. */
const WATCH_CHANGES = ['addWatch', 'removeWatches', 'checkWatches']

interface OfflineTerms {
  /** True if requests with watches are answered too. */
  readonly withWatches: boolean
  readonly cursor: EventCursor
  /** Returns true while the session has no connection. */
  readonly isAway: () => boolean
  /** Called when some waiting calls may have settled. */
  readonly answered: () => void
}

/** Returns the plain read that the replica gets in place of this call. */
function plainPacket({ packet, kind, isPlainRead }: PendingCall): Uint8Array {
  if (isPlainRead) return packet
  return WATCH_CHANGES.includes(kind) ? ZXID_PROBE : packet.slice().fill(0, -1)
}

/**
 * Answers reads from the page's own replica while the client has no connection. A replica that
 * cannot serve clients, for example without a quorum, accepts no connection. It can still answer
 * plain reads, which set no watch and need no session. Concurrent calls are sent to it as one
 * batch.
 *
 * A watch that is set here exists only in the client. The next connection restores it like any
 * other, and reports what has changed since.
 */
class OfflineReads {
  readonly #ask: AskOffline
  readonly #terms: OfflineTerms
  #calls: PendingCall[] = []

  constructor(ask: AskOffline, terms: OfflineTerms) {
    this.#ask = ask
    this.#terms = terms
  }

  add(call: PendingCall): void {
    const isAboutWatch = WATCHED_READS.includes(call.kind) || WATCH_CHANGES.includes(call.kind)
    if (call.done || !(call.isPlainRead || (this.#terms.withWatches && isAboutWatch))) return
    this.#calls.push(call)
    if (this.#calls.length === 1) microtask(() => void this.#flush())
  }

  async #flush(): Promise<void> {
    const calls = this.#calls
    this.#calls = []
    // If the replica cannot answer, the calls wait for the next connection.
    const replies = await this.#ask(calls.map(plainPacket)).catch(swallow([]))
    // A new connection has taken over the calls.
    if (!this.#terms.isAway()) return
    for (const [at, call] of calls.entries()) this.#reply(call, replies[at] ?? null)
    this.#terms.answered()
  }

  #reply(call: PendingCall, packet: Uint8Array | null): void {
    const { cursor } = this.#terms
    // Watches change even without a reply. A removal that waited for the next connection would
    // remove a later watch of the same path. The reply to `addWatch` has an error code as its body.
    if (WATCH_CHANGES.includes(call.kind)) call.reply(0, new Uint8Array(call.kind === 'addWatch' ? 4 : 0))
    if (packet === null) return
    try {
      const { header, body } = decodeReply(packet)
      // A client never reads an older state than it has read before.
      if (header.zxid < cursor.newest) return
      cursor.readOffline(header.zxid as Zxid)
      call.reply(header.err, body)
    } catch (error) {
      // Without a readable reply the call waits for the next connection.
      if (!(error instanceof DecodeError)) throw error
    }
  }
}

/** Creates the offline reads of one session. */
export type MakeOfflineReads = (terms: OfflineTerms) => { add(call: PendingCall): void }

/** Returns the client's option `offlineReads` for a replica that answers through `ask`. */
export function offlineReadsFrom(ask: AskOffline): MakeOfflineReads {
  return (terms) => new OfflineReads(ask, terms)
}
