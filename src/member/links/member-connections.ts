import type { ReplicaId } from '../../base/ids.ts'
import {
  type Connection,
  type ConnectionEvents,
  type OpenConnection,
  type OpenMemberConnection,
  refuse,
} from '../../mesh/connection.ts'
import type { WorkerEnds } from '../../mesh/transfer-channels.ts'
import type { Negotiation } from '../../signaling/signal.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import type { ServerLink } from './server-link.ts'

/**
 * How long the dialer waits for an answered attempt to connect, in milliseconds. It then gives up,
 * and tries the other route (WebRTC or relayed). Foreground pages connect within three seconds.
 */
const TRY_WITHIN = 10_000
/**
 * If a member can only be reached through a signaling server and that server is disconnected, this
 * is how long to wait for it before trying WebRTC again, in milliseconds. The server may only be
 * restarting, and WebRTC would take 20 s to fail again.
 */
const SERVER_RETURNS_WITHIN = 30_000
/** The maximum number of members for which a WebRTC failure is remembered. */
const PEERS_MAX = 256

type Events = ConnectionEvents<WorkerEnds>
type LinkServers = Pick<SignalServers, 'links' | 'linkSockets'>

/** The state of one connection, from its first negotiation step until it closes. */
interface Attempt {
  readonly peer: ReplicaId
  readonly since: number
  /** True once the other side has sent its description. Until then it may be frozen or gone. */
  answered: boolean
  /** True once the link's handshake has succeeded. */
  open: boolean
  /** True once the attempt has failed, or its connection has closed. */
  over: boolean
  /** The relayed link. Null for WebRTC, and until the code for relayed links has loaded. */
  link: ServerLink | null
  /** Aborts the attempt after TRY_WITHIN. Null if this side leaves that to the dialer. */
  readonly giveUp: (() => void) | null
}

/**
 * Opens a member's connections to other members. It tries WebRTC first, and falls back to relaying
 * through a signaling server if WebRTC finds no path or one side lacks it. The dialing side
 * (`initiator`) chooses the route, and the other side follows. The two sides negotiate by
 * exchanging descriptions: SDP offers and answers for WebRTC, or steps of type `socket` for a
 * relayed link. This class has no timers: `ticked` drives it.
 *
 * The caller is the mesh, which decides whom to connect to and retries failed attempts. The mesh
 * also reports each failure to the application in a notice. Passing true as the last argument
 * (`again`) of `onclose` or `refuse` suppresses that notice.
 */
export class MemberConnections {
  /** The signaling servers. Their `links` is true while a connected one offers to relay links. */
  readonly #servers: LinkServers
  /** Null if this process has no WebRTC. */
  readonly #webRtc: OpenConnection | null
  readonly #now: () => number
  /**
   * The members with which WebRTC has failed. `server` means that the next attempt is relayed.
   * `neither` means that relaying has failed too, so the next WebRTC failure is reported in a
   * notice.
   */
  readonly #failed = new Map<ReplicaId, 'server' | 'neither'>()
  /** When a signaling server that relays links was last connected. */
  #linksAt = Number.NEGATIVE_INFINITY
  /** The latest attempt with each member. */
  readonly #attempts = new Map<ReplicaId, Attempt>()

  constructor(servers: LinkServers, webRtc: OpenConnection | null, now: () => number) {
    this.#servers = servers
    this.#webRtc = webRtc
    this.#now = now
  }

  /** Starts one connection attempt, on the route that earlier failures with `peer` suggest. */
  readonly open: OpenMemberConnection = (initiator, iceServers, events, peer) => {
    if (!initiator) return this.#accept(iceServers, events, peer)
    const needsServer = this.#failed.get(peer) === 'server'
    if (this.#webRtc === null || (needsServer && this.#servers.links)) return this.#byServer(true, events, peer)
    if (needsServer && this.#now() - this.#linksAt < SERVER_RETURNS_WITHIN)
      return refuse('the signaling server is away', events, true)
    return this.#byWebRtc(this.#webRtc, true, iceServers, events, peer)
  }

  /** Records that the handshake with this member has succeeded. */
  opened(peer: ReplicaId): void {
    const attempt = this.#attempts.get(peer)
    if (attempt !== undefined) attempt.open = true
    if (this.#failed.get(peer) === 'neither') this.#failed.delete(peer)
  }

  ticked(): void {
    if (this.#servers.links) this.#linksAt = this.#now()
    const since = this.#now() - TRY_WITHIN
    for (const attempt of this.#attempts.values()) {
      if (attempt.open) continue
      attempt.link?.ticked()
      if (attempt.answered && attempt.since <= since) attempt.giveUp?.()
    }
  }

  /** Accepts a connection. The dialer's first negotiation step shows which route it has chosen. */
  #accept(iceServers: readonly RTCIceServer[], events: Events, peer: ReplicaId): Connection {
    let chosen: Connection | null = null
    const choose = ({ type }: Negotiation): Connection => {
      if (type === 'socket') return this.#byServer(false, events, peer)
      if (this.#webRtc !== null) return this.#byWebRtc(this.#webRtc, false, iceServers, events, peer)
      // An empty description asks the dialer to connect through a signaling server instead.
      events.onsignal({ type: 'socket', sdp: '' })
      return refuse('this process has no WebRTC', events, true)
    }
    return {
      signal: (step) => {
        chosen ??= choose(step)
        chosen.signal(step)
      },
      close: () => chosen?.close(),
    }
  }

  /** Connects over WebRTC, and records a failure so that the next attempt can be relayed. */
  #byWebRtc(
    webRtc: OpenConnection,
    initiator: boolean,
    iceServers: readonly RTCIceServer[],
    events: Events,
    peer: ReplicaId,
  ): Connection {
    const ended = (reason: string): void => {
      if (!this.#end(attempt)) return
      // Only an attempt that was answered, but never opened, shows that WebRTC finds no path.
      events.onclose(reason, !attempt.open && attempt.answered && this.#turnsToServer(peer))
    }
    const giveUp = (): void => {
      // If relaying is unavailable or has been tried, keep waiting. The mesh then times out the
      // attempt, and emits the notice.
      if (!this.#servers.links || this.#failed.has(peer)) return
      connection.close()
      ended('no path was found in time')
    }
    const attempt = this.#begin(peer, initiator ? giveUp : null)
    // The accepting side already has the dialer's description.
    attempt.answered = !initiator
    const connection = webRtc(initiator, iceServers, { ...events, onclose: ended })
    return {
      signal: (step) => {
        if (step.type === 'answer') attempt.answered = true
        if (step.type !== 'socket') return connection.signal(step)
        // The other side has no WebRTC, and asks for a relayed link (see `#accept`).
        connection.close()
        if (!this.#end(attempt)) return
        const why = 'it has no WebRTC, and no signaling server here carries links between members'
        events.onclose(why, this.#turnsToServer(peer))
      },
      close: () => {
        // The mesh has timed out this attempt. Forget the earlier failures, so that the next WebRTC
        // failure falls back to relaying again.
        if (this.#end(attempt) && attempt.answered && !attempt.open) this.#failed.delete(peer)
        connection.close()
      },
    }
  }

  /**
   * Records a WebRTC failure, and returns whether the next attempt will be relayed. It will not if
   * no server relays links, or if a failure was already recorded. In that case the record is
   * cleared, and the next attempt starts over with WebRTC.
   */
  #turnsToServer(peer: ReplicaId): boolean {
    if (this.#failed.delete(peer) || !this.#servers.links) return false
    this.#remember(peer, 'server')
    return true
  }

  /**
   * Connects through a signaling server. The replica gets its ports immediately, while the code
   * that relays them is loaded on demand.
   */
  #byServer(initiator: boolean, events: Events, peer: ReplicaId): Connection {
    if (!this.#servers.links)
      return refuse('no signaling server here carries links between members', events, this.#serverFailed(peer))
    const { ends, ports } = portsOfLink()
    events.onchannels(ends)
    /** The negotiation steps that arrive while server-link.ts is loading. */
    const steps: Negotiation[] = []
    const close = (reason: string): void => {
      if (attempt.link !== null) return attempt.link.close(reason)
      for (const port of ports) {
        port.postMessage(reason)
        port.close()
      }
    }
    const ended = (reason: string): void => {
      if (!this.#end(attempt)) return
      // `again` suppresses the notice: WebRTC remains to be tried, or the failure was already
      // reported.
      const again = !attempt.open && (this.#serverFailed(peer) || this.#webRtc !== null)
      events.onclose(reason, again)
    }
    const attempt = this.#begin(peer, () => {
      close('not connected in time')
      ended('it gave no answer through the signaling server')
    })
    // TRY_WITHIN applies to a relayed attempt even if the other side never answers.
    attempt.answered = true
    import('./server-link.ts').then(
      ({ ServerLink }) => {
        if (attempt.over) return
        const sockets = this.#servers.linkSockets()
        const link = new ServerLink({ sockets, ports, initiator, onsignal: events.onsignal, onclose: ended })
        attempt.link = link
        for (const step of steps.splice(0)) link.signal(step)
      },
      (error: unknown) => {
        close('no code')
        ended(`the code for links through a server could not be loaded: ${String(error)}`)
      },
    )
    return {
      signal: (step) => {
        if (attempt.link === null) steps.push(step)
        else attempt.link.signal(step)
      },
      close: () => {
        if (this.#end(attempt) && !attempt.open) this.#serverFailed(peer)
        close('the connection was closed')
      },
    }
  }

  /**
   * Records that relaying to this member has failed too. Returns whether that was already known.
   */
  #serverFailed(peer: ReplicaId): boolean {
    const was = this.#failed.get(peer)
    this.#remember(peer, 'neither')
    return was === 'neither'
  }

  #begin(peer: ReplicaId, giveUp: (() => void) | null): Attempt {
    const attempt: Attempt = { peer, since: this.#now(), answered: false, open: false, over: false, link: null, giveUp }
    this.#attempts.set(peer, attempt)
    return attempt
  }

  /** Marks the attempt as over. Returns false if it already was. */
  #end(attempt: Attempt): boolean {
    if (this.#attempts.get(attempt.peer) === attempt) this.#attempts.delete(attempt.peer)
    const ends = !attempt.over
    attempt.over = true
    return ends
  }

  #remember(peer: ReplicaId, how: 'server' | 'neither'): void {
    this.#failed.delete(peer)
    this.#failed.set(peer, how)
    const oldest = this.#failed.keys().next()
    if (this.#failed.size > PEERS_MAX && !oldest.done) this.#failed.delete(oldest.value)
  }
}

/**
 * Creates one MessageChannel per channel of a link. `ends` go to the replica, and `ports` are their
 * counterparts, in the order `control` (protocol messages), `bulk` (snapshots), `files` (task
 * files) and `talk` (messaging between pages).
 */
function portsOfLink(): { readonly ends: WorkerEnds; readonly ports: readonly MessagePort[] } {
  const channels = [new MessageChannel(), new MessageChannel(), new MessageChannel(), new MessageChannel()] as const
  const [control, bulk, files, talk] = channels
  return {
    ends: { control: control.port2, bulk: bulk.port2, files: files.port2, talk: talk.port2 },
    ports: channels.map(({ port1 }) => port1),
  }
}
