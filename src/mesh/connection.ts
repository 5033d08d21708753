import type { ReplicaId } from '../base/ids.ts'
import type { Negotiation } from '../signaling/signal.ts'
import type { Fingerprints } from './fingerprints.ts'
import type { Channels, WorkerEnds } from './transfer-channels.ts'

/** A connection to one member or thin client (a page without a replica), connecting or open. */
export interface Connection {
  /**
   * Handles a negotiation step (offer, answer or ICE candidate) of the other side. Never throws.
   */
  signal(data: Negotiation): void
  /**
   * Closes the connection synchronously, so that this works in `pagehide`. The other side notices
   * immediately. No event follows. Idempotent.
   */
  close(): void
}

/** The mesh's state of the link to one member. */
export interface MemberLink {
  readonly attempt: number
  readonly connection: Connection
  /** Null for a link over MessagePorts within one browser, which has no WebRTC connection. */
  readonly fingerprints: Fingerprints | null
  /** False if the browser cannot transfer channels: then the page relays them to the worker. */
  transferred: boolean
  /** True once the worker has completed the handshake over this connection. */
  opened: boolean
}

export interface ConnectionEvents<C = Channels> {
  /**
   * Called in the task that creates the channels, because browsers allow their transfer only there.
   * That may be after `OpenConnection` has returned. If WebRTC refuses the connection, only
   * `onclose` is called.
   */
  readonly onchannels: (channels: C) => void
  readonly onsignal: (data: Negotiation) => void
  /**
   * Called once when the connection ends, but not after `close`. `again` is true if the failure
   * needs no notice, as when the next attempt takes another route.
   */
  readonly onclose: (reason: string, again?: boolean) => void
}

export type OpenConnection = (
  initiator: boolean,
  iceServers: readonly RTCIceServer[],
  events: ConnectionEvents,
) => Connection

/**
 * Opens a connection to a member. Its ends may also be MessagePorts, whose traffic this thread
 * relays to the other side.
 */
export type OpenMemberConnection = (
  initiator: boolean,
  iceServers: readonly RTCIceServer[],
  events: ConnectionEvents<WorkerEnds>,
  peer: ReplicaId,
) => Connection

/** True if WebRTC is available. Some browsers lack or disable it. */
export const hasWebRtc = (): boolean => Reflect.get(globalThis, 'RTCPeerConnection') !== undefined

/**
 * The maximum number of negotiation steps accepted per attempt. ICE candidates are buffered until a
 * description arrives, so their number must be bounded.
 */
export const STEPS_MAX = 256

/** The close reason if no network path to the other side was found, or the path was lost. */
export const FAILED = 'the connection failed'
/** The reason if the other side has closed the connection on purpose. */
export const CLOSED_BY_PEER = 'the other side closed it'

/**
 * Returns a connection that fails with the reason `why`, right after the caller has received it.
 */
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
