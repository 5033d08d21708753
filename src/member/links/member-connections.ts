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
 * After how many milliseconds the dialer tries the other way, if the other side has answered. Pages
 * in front connect within three seconds.
 */
const TRY_WITHIN = 10_000
/**
 * For how many milliseconds a member that needs a server waits for one that was there. A server
 * that restarts ends all links that it carries, and WebRTC would take 20 s to fail again.
 */
const SERVER_RETURNS_WITHIN = 30_000
/** How many members are remembered because WebRTC found no path to them. */
const PEERS_MAX = 256

type Events = ConnectionEvents<WorkerEnds>
type LinkServers = Pick<SignalServers, 'links' | 'linkSockets'>

/** A connection, while it is made and while it lives. */
interface Attempt {
  readonly peer: ReplicaId
  readonly since: number
  /** Has the other side described itself? Until then it may be frozen, or gone. */
  answered: boolean
  /** Has a link opened over it? */
  open: boolean
  over: boolean
  /** The link through a server, while it is made. */
  link: ServerLink | null
  /** Null: this side follows the other one, and does not give up by itself. */
  readonly giveUp: (() => void) | null
}

/**
 * Connects a member to others: over WebRTC, or, if that finds no path or one side has none, through
 * a signaling server that carries links. The side that dials decides, and the other one follows. It
 * has no timers: `ticked` drives it.
 */
export class MemberConnections {
  readonly #servers: LinkServers
  /** Null: this process has no WebRTC. */
  readonly #webRtc: OpenConnection | null
  readonly #now: () => number
  /**
   * Members with which WebRTC has failed. `server`: the next attempt goes through a server.
   * `neither`: that has failed, too, so the page needs a notice when WebRTC fails again.
   */
  readonly #failed = new Map<ReplicaId, 'server' | 'neither'>()
  /** When a server that carries links was last connected. */
  #linksAt = Number.NEGATIVE_INFINITY
  /** The latest attempt with each member. */
  readonly #attempts = new Map<ReplicaId, Attempt>()

  constructor(servers: LinkServers, webRtc: OpenConnection | null, now: () => number) {
    this.#servers = servers
    this.#webRtc = webRtc
    this.#now = now
  }

  readonly open: OpenMemberConnection = (initiator, iceServers, events, peer) => {
    if (!initiator) return this.#accept(iceServers, events, peer)
    const needsServer = this.#failed.get(peer) === 'server'
    if (this.#webRtc === null || (needsServer && this.#servers.links)) return this.#byServer(true, events, peer)
    if (needsServer && this.#now() - this.#linksAt < SERVER_RETURNS_WITHIN)
      return refuse('the signaling server is away', events, true)
    return this.#byWebRtc(this.#webRtc, true, iceServers, events, peer)
  }

  /** A link to this member is open. */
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

  /** The other side's first step says which way it has chosen. */
  #accept(iceServers: readonly RTCIceServer[], events: Events, peer: ReplicaId): Connection {
    let chosen: Connection | null = null
    const choose = ({ type }: Negotiation): Connection => {
      if (type === 'socket') return this.#byServer(false, events, peer)
      if (this.#webRtc !== null) return this.#byWebRtc(this.#webRtc, false, iceServers, events, peer)
      // An empty description asks the other side to come through a server.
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

  #byWebRtc(
    webRtc: OpenConnection,
    initiator: boolean,
    iceServers: readonly RTCIceServer[],
    events: Events,
    peer: ReplicaId,
  ): Connection {
    const ended = (reason: string): void => {
      if (!this.#end(attempt)) return
      events.onclose(reason, !attempt.open && attempt.answered && this.#turnsToServer(peer))
    }
    const giveUp = (): void => {
      // Without another way, the mesh decides how long to wait, and gives the notice.
      if (!this.#servers.links || this.#failed.has(peer)) return
      connection.close()
      ended('no path was found in time')
    }
    const attempt = this.#begin(peer, initiator ? giveUp : null)
    // The side that accepts knows the other one's description.
    attempt.answered = !initiator
    const connection = webRtc(initiator, iceServers, { ...events, onclose: ended })
    return {
      signal: (step) => {
        if (step.type === 'answer') attempt.answered = true
        if (step.type !== 'socket') return connection.signal(step)
        connection.close()
        if (!this.#end(attempt)) return
        const why = 'it has no WebRTC, and no signaling server here carries links between members'
        events.onclose(why, this.#turnsToServer(peer))
      },
      close: () => {
        // The mesh has waited long enough: from now on the server may be tried again.
        if (this.#end(attempt) && attempt.answered && !attempt.open) this.#failed.delete(peer)
        connection.close()
      },
    }
  }

  /** WebRTC has failed. Returns whether the next attempt goes through a server. */
  #turnsToServer(peer: ReplicaId): boolean {
    if (this.#failed.delete(peer) || !this.#servers.links) return false
    this.#remember(peer, 'server')
    return true
  }

  #byServer(initiator: boolean, events: Events, peer: ReplicaId): Connection {
    if (!this.#servers.links)
      return refuse('no signaling server here carries links between members', events, this.#serverFailed(peer))
    const { ends, ports } = portsOfLink()
    events.onchannels(ends)
    /** The steps that came before the code was there. */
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
      // While there is still WebRTC to try, and after the first notice, there is none.
      const again = !attempt.open && (this.#serverFailed(peer) || this.#webRtc !== null)
      events.onclose(reason, again)
    }
    const attempt = this.#begin(peer, () => {
      close('not connected in time')
      ended('it gave no answer through the signaling server')
    })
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

  /** A server did not help with this member, either. Returns whether that was known. */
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

  /** Returns false if it was over already. */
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

/** The replica's ends of a link, and the ports that lead there, in the order of the channels. */
function portsOfLink(): { readonly ends: WorkerEnds; readonly ports: readonly MessagePort[] } {
  const channels = [new MessageChannel(), new MessageChannel(), new MessageChannel(), new MessageChannel()] as const
  const [control, bulk, files, talk] = channels
  return {
    ends: { control: control.port2, bulk: bulk.port2, files: files.port2, talk: talk.port2 },
    ports: channels.map(({ port1 }) => port1),
  }
}
