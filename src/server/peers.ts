/** A message between processes that share a store. */
export type PeerMessage =
  | { readonly type: 'publish'; readonly topic: string; readonly text: string }
  | { readonly type: 'retired'; readonly topic: string; readonly next: string }
  /** Asks whether a connection has the write lease of this log, and the answer if one has. */
  | { readonly type: 'isHeld' | 'held'; readonly id: string }
  /** One end of this link waits at the sender, and the answer if the other end waits elsewhere. */
  | { readonly type: 'linkWaits' | 'linkSplit'; readonly id: string }

/** A broadcast to the other processes. Messages may be lost, so safety never depends on them. */
export interface Peers {
  send(message: PeerMessage): void
  listen(listener: (message: PeerMessage) => void): void
  /** Resolves after the time within which answers usually arrive. */
  roundTrip(): Promise<void>
}
