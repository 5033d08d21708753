import type { EnsembleId, ReplicaId } from '../base/ids.ts'

/**
 * A step by which two ends make a connection. WebRTC has session descriptions and candidates.
 * `socket`: the description of an end that connects through a signaling server.
 */
export type Negotiation =
  | { readonly type: 'offer' | 'answer' | 'socket'; readonly sdp: string }
  | { readonly type: 'candidate'; readonly candidate: Candidate }

export interface Candidate {
  readonly candidate: string
  readonly sdpMid: string | null
  readonly sdpMLineIndex: number | null
}

/** Every signal names its ensemble, its sender and the sender's incarnation. */
export interface SignalHead {
  readonly ensemble: EnsembleId
  readonly from: ReplicaId
  readonly incarnation: number
}

/** A member's role: it leads, it votes, or it does neither. Signals name it in `stands`. */
export type MemberRole = 'leads' | 'votes' | 'observes'

/** What an announcement says of its sender. Earlier builds do not say it, or leave out a part. */
interface Standing {
  readonly stands?: MemberRole
  /** It follows the leader itself, and can serve observers. Only where it observes. */
  readonly relays?: true
}

/**
 * What the members of one topic (the name under which they meet) send each other. Plain data: it
 * survives structured clone and JSON.
 */
export type Signal = SignalHead &
  /**
   * To all: the sender is a member. One that has no link to it may answer `here`. Sent only while
   * the sender holds the lock of its identity. `routine`: the sender is served and lacks no link,
   * so members that announce themselves often enough need not answer.
   */
  (
    | ({ readonly kind: 'announce'; readonly routine?: true } & Standing)
    /**
     * The sender is a member. Answers `announce` or `seek`, or is sent unasked with `call`: the
     * sender needs a link to the receiver, which has the larger id of the two and so has to dial.
     */
    | ({ readonly kind: 'here'; readonly to: ReplicaId; readonly call?: true } & Standing)
    /**
     * A question of a page that is no member: which members are here? `from` is a random id, the
     * ensemble is NO_ENSEMBLE.
     */
    | { readonly kind: 'seek' }
    /** To a page that wants a link: the sender has no place for another one. */
    | { readonly kind: 'full'; readonly to: ReplicaId }
    /**
     * One step of connecting. `attempt`: the dialer's number for this attempt. Steps of other
     * attempts are ignored.
     */
    | { readonly kind: 'signal'; readonly to: ReplicaId; readonly attempt: number; readonly data: Negotiation }
    /** The sender is gone: this incarnation sends nothing any more. */
    | { readonly kind: 'bye' }
    /** A page's session (16 hexadecimal digits) began, or ended with its page. */
    | { readonly kind: 'sessionOpened' | 'sessionEnded'; readonly session: string }
    /** Asks the receiver to hand over the lead, if it has it. */
    | { readonly kind: 'stepDown'; readonly to: ReplicaId }
  )

/**
 * Signals that stay true for ever. So they can be encrypted in advance, for `pagehide`, which
 * leaves no time for it.
 */
export type Goodbye = SignalHead &
  ({ readonly kind: 'bye' } | { readonly kind: 'sessionEnded'; readonly session: string })

/** The ensemble in signals of pages that are in none yet. */
export const NO_ENSEMBLE = '0'.repeat(32) as EnsembleId

/** A signal that only processes with the secret can make and read. */
export interface SealedSignal {
  readonly kind: 'sealed'
  readonly from: ReplicaId
  /** Null: for all. */
  readonly to: ReplicaId | null
  /** Base64: a nonce of 12 bytes, and the output of AES-GCM. */
  readonly box: string
}

/**
 * Sent to all that know the ensemble's name, so that pages with different secrets notice each
 * other.
 */
export interface Knock {
  readonly kind: 'knock'
  readonly from: ReplicaId
  /** 32 hexadecimal digits, derived from the secret; zeros for none. */
  readonly tag: string
}

/** What the interface `Signaling` carries. */
export type Envelope = Signal | SealedSignal | Knock
