import type { LinkId, ReplicaId } from '../../base/ids.ts'
import type { PeerLink } from '../../transport/peer-link.ts'
import type { PeerAbout } from '../../zab/facts.ts'
import type { Message } from '../../zab/messages.ts'

/** The replica at one end of a local link. */
export interface LocalEnd {
  readonly id: ReplicaId
  readonly about: PeerAbout
  /**
   * Called before each message is sent from this end. If it returns null, the message is sent
   * immediately. If it returns a promise, the message is sent when that resolves, and dropped if it
   * rejects.
   */
  readonly mayLeave?: (message: Message) => Promise<void> | null
}

/**
 * Creates an in-memory link between two replicas of one worker, and returns the ends for `a` and
 * `b`. Messages are passed without encoding. Those sent before `close` arrive before `onclose`.
 */
export function localLink(a: LocalEnd, b: LocalEnd, ids: readonly [LinkId, LinkId]): readonly [PeerLink, PeerLink] {
  const ofA = new End(b, a, ids[0])
  const ofB = new End(a, b, ids[1])
  ofA.other = ofB
  ofB.other = ofA
  return [ofA, ofB]
}

class End implements PeerLink {
  readonly id: LinkId
  readonly peer: ReplicaId
  readonly about: PeerAbout
  readonly bufferedBytes = 0
  readonly #mayLeave: LocalEnd['mayLeave']
  /** The opposite end, or null once this end has closed. */
  other: End | null = null
  sent = 0
  received = 0
  onmessages: ((messages: readonly Message[]) => void) | null = null
  onclose: ((reason: string, bad: boolean) => void) | null = null

  constructor(peer: LocalEnd, self: LocalEnd, id: LinkId) {
    this.id = id
    this.peer = peer.id
    this.about = peer.about
    this.#mayLeave = self.mayLeave
  }

  send(messages: readonly Message[]): void {
    const now: Message[] = []
    for (const message of messages) {
      const wait = this.#mayLeave?.(message) ?? null
      if (wait === null) now.push(message)
      else
        wait.then(
          () => this.#pass([message]),
          () => undefined,
        )
    }
    if (now.length > 0) this.#pass(now)
  }

  sendStream(messages: Iterable<Message>): void {
    this.#pass([...messages])
  }

  close(reason: string): void {
    const { other } = this
    this.end(reason)
    queueMicrotask(() => other?.end(reason))
  }

  #pass(messages: readonly Message[]): void {
    this.sent += messages.length
    const { other } = this
    queueMicrotask(() => {
      if (other === null || other.other === null) return
      other.received += messages.length
      other.onmessages?.(messages)
    })
  }

  end(reason: string): void {
    if (this.other === null) return
    this.other = null
    this.onclose?.(reason, false)
  }
}
