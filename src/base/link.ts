import type { ReplicaId } from './ids.ts'

/** Identifies one connection attempt, of which several to one member may run concurrently. */
export const attemptKey = (peer: ReplicaId, attempt: number): string => `${peer} ${attempt}`

/**
 * The optional ("further") channels of a link between two replicas, which the link carries without
 * reading them: `files` for the content of files, and `talk` for messages between pages. A link has
 * such a channel only if both sides support it. Links between tabs of one browser have no `files`,
 * because the tabs share a file store.
 */
const FURTHER = ['files', 'talk'] as const
type FurtherName = (typeof FURTHER)[number]

/** A value for each optional channel that is present. */
export type Further<T> = { readonly [Name in FurtherName]?: T }

/** Calls `make` for each optional channel, and collects the results that are not undefined. */
export const mapFurther = <T>(make: (name: FurtherName) => T | undefined): Further<T> =>
  Object.fromEntries(FURTHER.map((name) => [name, make(name)]).filter(([, made]) => made !== undefined))

/**
 * The channels of a link: `control` for heartbeats and small messages, `bulk` for snapshots, and
 * the optional ones. They are separate so that no large message delays a heartbeat.
 */
export interface LinkEnds<T> extends Further<T> {
  readonly control: T
  readonly bulk: T
}

/** Replaces the ends of a link that two workers of one browser open over a BroadcastChannel. */
export interface BroadcastEnds {
  /** The link's random id, which names the channel. */
  readonly token: string
}

/**
 * The channel binding of a link: data that identifies its underlying connection. Both sides include
 * it in their proof of the secret, so that the proof is valid on no other connection.
 */
export interface LinkBinding {
  /** True if this side initiated the connection. */
  readonly dialed: boolean
  /**
   * The DTLS fingerprints of both ends. A link within one browser has a random text instead, which
   * no page of another origin knows.
   */
  readonly mine: string
  readonly theirs: string
}

/** What a WebRTC link needs in order to add *lanes*: further connections for its files. */
export interface LaneEnds<Channel, Port> {
  /** The data channel on which lanes are negotiated. */
  readonly spare?: Channel
  /** The port between the worker, which uses the lanes, and the page, which opens them. */
  readonly lanes?: Port
}

/** The file bytes that a link has delivered during `ms` milliseconds of sending. */
export interface SendRound {
  readonly bytes: number
  readonly ms: number
  /** True if data was waiting inside SCTP at most of the acknowledgements. */
  readonly isBacklogged: boolean
}

/** From the worker to the page: a measurement, the other page's text, or null if data arrives. */
export type ToLanes = SendRound | string | null
/** From the page to the worker: a text for the other page, a new lane, or a closed lane's id. */
export type FromLanes<Channel> = string | { readonly id: string; readonly channel?: Channel }
