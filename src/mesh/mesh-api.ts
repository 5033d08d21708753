import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import type { LinkBinding } from '../base/link.ts'
import type { Signal } from '../signaling/signal.ts'
import type { MemberSignaling } from '../signaling/signaling.ts'
import type { OpenMemberConnection } from './connection.ts'
import type { Exchange } from './port-exchange.ts'
import type { WorkerEnds } from './transfer-channels.ts'

export interface MeshOptions {
  readonly topic: string
  readonly ensemble: EnsembleId
  readonly self: ReplicaId
  readonly incarnation: number
  readonly signaling: MemberSignaling
  /** Called for each connection, which waits for the answer. Never rejects. */
  readonly iceServers: () => readonly RTCIceServer[] | Promise<readonly RTCIceServer[]>
  /** Null where there is no network: then all links are made by the `exchange`. */
  readonly openConnection: OpenMemberConnection | null
  /** Makes links to pages of this browser without a network. */
  readonly exchange?: Exchange | null
  /** Monotonic time in milliseconds. */
  readonly now: () => number
  /** Random, in [0, 1). */
  readonly random: () => number
}

/** The replica for which the mesh makes links, in a page's worker or in the same process. */
export interface LinkedReplica {
  /**
   * Gets the ends of an attempt's channels, and does the handshake. Must take them over before it
   * returns. Rejects if they cannot be taken over.
   */
  readonly addLink: (peer: ReplicaId, attempt: number, ends: WorkerEnds) => Promise<void>
  /** Ends a link by ports. Needed with an `exchange`. */
  readonly dropLink?: ((peer: ReplicaId, attempt: number) => unknown) | undefined
  /**
   * Called after `addLink`, once both sides of the attempt are known. Where there is a secret, the
   * handshake waits for it.
   */
  readonly bindLink: (peer: ReplicaId, attempt: number, binding: LinkBinding) => unknown
}

export interface MeshListener extends LinkedReplica {
  /** A member of this ensemble sent a signal that is not about connecting. */
  signalled(signal: Extract<Signal, { kind: 'bye' | 'sessionOpened' | 'sessionEnded' | 'stepDown' }>): void
  /** A member of another ensemble of the same name sent a signal. */
  otherEnsemble(ensemble: EnsembleId): void
  /** `NoPath`: the descriptions of both ends were known here, and yet there was no connection. */
  notice(code: 'LinkFailed' | 'NoPath', message: string, peer?: ReplicaId): void
}

/** A signal about something else than connecting, without its head. */
export type MemberMessage =
  | { readonly kind: 'sessionOpened' | 'sessionEnded'; readonly session: string }
  | { readonly kind: 'stepDown'; readonly to: ReplicaId }
