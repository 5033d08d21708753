import type { ReplicaId } from '../base/ids.ts'
import type { Envelope, Goodbye, Signal } from './signal.ts'

/**
 * A publish/subscribe transport by which the members of an ensemble find each other before they are
 * linked. Implement it to use your own messaging in place of a signaling server.
 *
 * It carries announcements, connection offers and a few events such as shutdowns, but no consensus
 * traffic. It may lose, duplicate and reorder signals, and other processes may write to it. `E` is
 * the message type; an implementation should pass messages on unchanged, as plain data.
 */
export interface Signaling<E = Envelope> {
  /**
   * Subscribes to a topic, and calls `onSignal` for each broadcast and each signal addressed to
   * `self`. The caller's own signals must not be echoed. `onSignal` validates its argument.
   * Resolves once `send` reaches the other subscribers.
   */
  join(topic: string, onSignal: (signal: E) => void, self: ReplicaId): Promise<void>
  /**
   * Sends a signal to all subscribers of the topic. If `to` is set and the transport supports
   * addressing, it may send only to that replica; all others would ignore the signal. Must not
   * throw, so drop the signal while a `WebSocket` is still connecting.
   */
  send(signal: E, to?: ReplicaId): void
  /**
   * Unsubscribes. Nothing is received or sent afterwards, until the next `join`. Must be
   * idempotent, and must not throw.
   */
  leave(): void
  /**
   * A callback that the caller of `join` sets. Call it when `send` may reach subscribers that it
   * did not reach before, as after a reconnection.
   */
  onreach?: (() => void) | null
}

/** The signaling that a member uses. It exposes plain signals, even if they travel encrypted. */
export interface MemberSignaling extends Signaling<Signal> {
  /** Encrypts a signal in advance, so that it can be sent synchronously during `pagehide`. */
  prepare(signal: Goodbye): Promise<void>
}
