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
  /** Describes each STUN or TURN server that has failed this connection. */
  iceFaults?(): readonly string[]
  /** Returns why the connection has not opened yet. */
  explain?(): string
}

/** How a connection reaches the other side. `Inspection` describes the values. */
export type LinkRoute = 'local' | 'direct' | 'turn' | 'relayed'

/** The mesh's state of one connection to a member. */
export interface MemberLink {
  readonly peer: ReplicaId
  /** Null while the attempt waits for its ICE servers. */
  connection: Connection | null
  /** The negotiation steps that arrive during that wait. */
  readonly steps: Negotiation[]
  route?: LinkRoute
  /** The latest round-trip time, in milliseconds. */
  roundTrip?: number
  /** Null for a link within one browser, which has no WebRTC connection. */
  fingerprints: Fingerprints | null
  /**
   * True if the data channels were transferred to the replica's worker. False if the browser cannot
   * do that, so that the page relays their traffic.
   */
  transferred: boolean
  /** True once the worker has completed the handshake over this connection. */
  opened: boolean
}

export interface ConnectionEvents<C = Channels> {
  /**
   * Called with the data channels, in the same event loop task that creates them, because browsers
   * allow their transfer to a worker only then. That may be after `OpenConnection` has returned. If
   * WebRTC refuses the connection, only `onclose` is called. `throughPage` wraps the channels in
   * ports, for a browser that cannot transfer them.
   */
  readonly onchannels: (channels: C, throughPage?: () => WorkerEnds) => void
  readonly onsignal: (data: Negotiation) => void
  /** Called as soon as a network path is found, and again if its kind turns out to be another. */
  readonly onroute?: (route: LinkRoute) => void
  /**
   * Called once when the connection ends, but not after `close`. `again` is true if the failure
   * should not be reported to the application, for example because the next attempt takes another
   * route.
   */
  readonly onclose: (reason: string, again?: boolean) => void
  /** Returns true if no signal of the other side has arrived since the attempt began. */
  readonly isSilent?: () => boolean
}

export type OpenConnection = (
  initiator: boolean,
  iceServers: readonly RTCIceServer[],
  events: ConnectionEvents,
) => Connection

/**
 * Opens a connection to a member. Unlike `OpenConnection`, it may pass MessagePorts to `onchannels`
 * instead of data channels. This thread then relays their traffic to the other member. A fallback
 * is the relayed attempt that races a WebRTC attempt.
 */
export type OpenMemberConnection = (
  initiator: boolean,
  iceServers: readonly RTCIceServer[],
  events: ConnectionEvents<WorkerEnds>,
  dial: { readonly peer: ReplicaId; readonly attempt: number; readonly isFallback?: true },
) => Connection

/** Makes the connections of thin clients or guests race WebRTC with a signaling server's relay. */
export type RelayRace = (webRtc: OpenConnection) => OpenConnection

/** True if WebRTC is available. Some browsers lack or disable it. */
export const hasWebRtc = (): boolean => typeof Reflect.get(globalThis, 'RTCPeerConnection') === 'function'

/**
 * The maximum number of negotiation steps accepted per attempt. ICE candidates are buffered until a
 * description arrives, so their number must be bounded.
 */
export const STEPS_MAX = 256

/** The close reason if no network path to the other side was found, or the path was lost. */
export const FAILED = 'the connection failed'
export const NO_WEBRTC = 'WebRTC is missing or turned off here'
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
