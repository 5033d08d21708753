import type { ReplicaId } from '../base/ids.ts'
import type { Negotiation } from '../signaling/signal.ts'
import type { Fingerprints } from './fingerprints.ts'
import type { Channels, WorkerEnds } from './transfer-channels.ts'

/** A connection to one member or thin client, while it is being made and while it is open. */
export interface Connection {
  /** Takes a step of the other side. Never throws. */
  signal(data: Negotiation): void
  /**
   * Closes it before it returns, so that it works in `pagehide`; the other side notices
   * immediately. No event follows. Idempotent.
   */
  close(): void
}

/** What the mesh keeps of the link to a member. */
export interface MemberLink {
  readonly attempt: number
  readonly connection: Connection
  /** Null for a link by ports, which has no WebRTC connection. */
  readonly fingerprints: Fingerprints | null
  /** False if the browser cannot transfer channels: then the page relays them to the worker. */
  transferred: boolean
  /** Has the worker ever finished a handshake over it? */
  opened: boolean
}

export interface ConnectionEvents<C = Channels> {
  /**
   * Called in the task that makes the channels, because browsers transfer them only there. That may
   * be after `OpenConnection` has returned. Not called if WebRTC refuses the connection: then only
   * `onclose` follows.
   */
  readonly onchannels: (channels: C) => void
  readonly onsignal: (data: Negotiation) => void
  /**
   * Called once when the connection ends, but not after `close`. `again`: the next attempt takes
   * another route, so the page needs no notice of this one.
   */
  readonly onclose: (reason: string, again?: boolean) => void
}

export type OpenConnection = (
  initiator: boolean,
  iceServers: readonly RTCIceServer[],
  events: ConnectionEvents,
) => Connection

/**
 * Makes a connection to this member. Its ends may also be ports, which this thread connects with
 * the other side.
 */
export type OpenMemberConnection = (
  initiator: boolean,
  iceServers: readonly RTCIceServer[],
  events: ConnectionEvents<WorkerEnds>,
  peer: ReplicaId,
) => Connection

/** Some browsers have none, or forbid it. */
export const hasWebRtc = (): boolean => Reflect.get(globalThis, 'RTCPeerConnection') !== undefined

/**
 * How many steps of the other side an attempt may have. Candidates wait in memory until a
 * description comes, so their number must be bounded.
 */
export const STEPS_MAX = 256

/**
 * The reason when a connection ends because there is no path to the other side, or none any more.
 */
export const FAILED = 'the connection failed'
/** The reason if the other side has closed the connection on purpose. */
export const CLOSED_BY_PEER = 'the other side closed it'

/** A connection that ends for this reason as soon as the caller has it. */
export function refuse(why: string, { onclose }: Pick<ConnectionEvents, 'onclose'>, again = false): Connection {
  let open = true
  queueMicrotask(() => {
    if (open) onclose(why, again)
  })
  return {
    signal: () => undefined,
    close: () => {
      open = false
    },
  }
}
