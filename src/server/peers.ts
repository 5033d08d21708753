import type { UsageChange } from './log/usage.ts'

/** A message between signaling server processes that share a store. */
export type PeerMessage =
  | { readonly type: 'publish'; readonly topic: string; readonly text: string }
  /** The topic was closed by a change of its secret. `next` is the id of the succeeding log. */
  | { readonly type: 'retired'; readonly topic: string; readonly next: string }
  /** `isHeld` asks whether any connection has this log's write lease, and `held` answers yes. */
  | { readonly type: 'isHeld' | 'held'; readonly id: string }
  /**
   * `linkWaits` announces that one end of a relayed link waits at the sender. `linkSplit` is the
   * reply of a process at which the other end waits.
   */
  | { readonly type: 'linkWaits' | 'linkSplit'; readonly id: string }
  /** A process sends `hello` when it starts to listen, and the others answer `here`. */
  | { readonly type: 'hello' | 'here' }
  /** What the sender has stored and deleted since its last such message. */
  | { readonly type: 'usage'; readonly changes: readonly UsageChange[] }
  /** The stored logs have changed by an unknown amount. */
  | { readonly type: 'recount' }

/** A broadcast to the other processes. Messages may be lost, so safety never depends on them. */
export interface Peers {
  send(message: PeerMessage): void
  listen(listener: (message: PeerMessage) => void): void
  /** Resolves after the time within which replies usually arrive. */
  roundTrip(): Promise<void>
}
