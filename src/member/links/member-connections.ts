import { backoff } from '../../base/backoff.ts'
import type { ReplicaId } from '../../base/ids.ts'
import { attemptKey } from '../../base/link.ts'
import { pageRelays } from '../../base/page-relays.ts'
import {
  type Connection,
  type ConnectionEvents,
  type OpenConnection,
  type OpenMemberConnection,
  refuse,
} from '../../mesh/connection.ts'
import type { WorkerEnds } from '../../mesh/transfer-channels.ts'
import type { Negotiation } from '../../signaling/signal.ts'
import {
  allowingParallel,
  headStartOf,
  type LinkServers,
  openThroughServer,
  type RelayedConnection,
} from './relayed-connection.ts'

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
/** The first and the longest interval at which a relayed link retries WebRTC, in milliseconds. */
const RETRY_DIRECT = [30_000, 300_000] as const
/** The maximum number of members about which something is remembered. */
const PEERS_MAX = 256

type Events = ConnectionEvents<WorkerEnds>
type Dial = Parameters<OpenMemberConnection>[3]

/** The state of one connection, from its first negotiation step until it closes. */
interface Attempt extends Dial {
  readonly initiator: boolean
  readonly since: number
  /** When the other side's description arrived. Until then that side may be frozen or gone. */
  answeredAt: number | null
  /** A link is `open` from the end of its handshake, and `silent` while nothing arrives on it. */
  state: 'connecting' | 'open' | 'silent' | 'over'
  /**
   * How a WebRTC attempt stands against the relay: it has its `headStart`, it is `racing` its
   * fallback, it is `behind` a fallback that has opened, or it has `won` by finding a path.
   */
  race: 'headStart' | 'racing' | 'behind' | 'won'
  /** Null for WebRTC. */
  relayed: RelayedConnection | null
  /** When a relayed link next tries WebRTC, and how often it has done so. */
  retryAt: number
  retries: number
  /** Closes the connection, and reports that to the mesh. */
  readonly abort: (reason: string) => void
}

/**
 * Opens a member's connections to other members. WebRTC has a head start, and then races a link
 * through a signaling server. A relayed link keeps retrying WebRTC, which replaces it on success.
 * If the routes cannot race, because one side lacks WebRTC or cannot hold two connections, they are
 * tried in turn.
 *
 * The dialing side (`initiator`) chooses the route, and the other side follows. The two sides
 * negotiate by exchanging descriptions: SDP offers and answers for WebRTC, or steps of type
 * `socket` for a relayed link. This class has no timers: `ticked` drives it.
 *
 * The caller is the mesh, which decides whom to connect to and retries failed attempts. The mesh
 * also reports each failure to the application in a notice. Passing true as the last argument
 * (`again`) of `onclose` or `refuse` suppresses that notice.
 */
export class MemberConnections {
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
  /**
   * Whether each member's last answer allowed a second connection. COMPAT(0.4): Its members close
   * their link when they are dialed again. Remove when 0.4 is refused.
   */
  readonly #isParallel = new Map<ReplicaId, boolean>()
  /** The connections that have not ended, by `attemptKey`. */
  readonly #attempts = new Map<string, Attempt>()

  constructor(servers: LinkServers, webRtc: OpenConnection | null, now: () => number) {
    this.#servers = servers
    this.#webRtc = webRtc
    this.#now = now
  }

  /** Starts one connection attempt, on the route that earlier failures with `peer` suggest. */
  readonly open: OpenMemberConnection = (initiator, iceServers, events, dial) => {
    if (!initiator) return this.#accept(iceServers, events, dial)
    const needsServer = this.#failed.get(dial.peer) === 'server' && !this.#othersOf(dial).some(isOpen)
    if (this.#webRtc === null || dial.isFallback || (needsServer && this.#servers.links))
      return this.#byServer(true, events, dial)
    if (needsServer && this.#now() - this.#linksAt < SERVER_RETURNS_WITHIN)
      return refuse('the signaling server is away', events, true)
    return this.#byWebRtc(this.#webRtc, true, iceServers, events, dial)
  }

  /** Records that the handshake of this attempt has succeeded. */
  opened(peer: ReplicaId, number: number): void {
    const attempt = this.#attempts.get(attemptKey(peer, number))
    if (!attempt?.relayed || this.#failed.get(peer) === 'neither') this.#failed.delete(peer)
    if (attempt === undefined) return
    attempt.state = 'open'
    if (attempt.relayed !== null) pageRelays.add(attempt)
    for (const other of this.#othersOf(attempt)) if (other.race === 'racing') other.race = 'behind'
  }

  /** Records whether an open link is silent. */
  probed(peer: ReplicaId, number: number, isSilent: boolean): void {
    const attempt = this.#attempts.get(attemptKey(peer, number))
    if (attempt !== undefined) attempt.state = isSilent ? 'silent' : 'open'
    // If this device's address has changed, the redial needs a new signaling connection.
    if (isSilent) this.#servers.check()
  }

  /** `dialBeside` makes the mesh start one more attempt with a member. */
  ticked(dialBeside: (peer: ReplicaId) => void): void {
    const now = this.#now()
    if (this.#servers.links) this.#linksAt = now
    for (const attempt of [...this.#attempts.values()]) {
      const isDue = attempt.relayed === null ? this.#tickWebRtc(attempt, now) : this.#tickRelayed(attempt, now)
      if (isDue) dialBeside(attempt.peer)
    }
  }

  /** Times out a WebRTC attempt. Returns true if its fallback is due. */
  #tickWebRtc(attempt: Attempt, now: number): boolean {
    const { peer, initiator, state, race, answeredAt } = attempt
    if (!initiator || state !== 'connecting' || answeredAt === null) return false
    if (this.#othersOf(attempt).some((other) => other.state !== 'silent')) return false
    // Only a new attempt has a new fallback. Without a relay that is still untried, the attempt
    // continues until the mesh times it out and emits the notice.
    if (race === 'behind') attempt.abort('the relayed link has closed')
    else if (!this.#servers.links) return false
    else if (race === 'headStart' && this.#isParallel.get(peer) === true) {
      if (now - answeredAt < headStartOf(this.#servers)) return false
      attempt.race = 'racing'
      return true
    } else if (now - attempt.since >= TRY_WITHIN && !this.#failed.has(peer)) attempt.abort('no path was found in time')
    return false
  }

  /** Times out a relayed attempt. Returns true if an open relayed link should retry WebRTC. */
  #tickRelayed(attempt: Attempt, now: number): boolean {
    if (attempt.state === 'connecting') {
      attempt.relayed?.ticked()
      if (now - attempt.since >= TRY_WITHIN) attempt.abort('it gave no answer through the signaling server')
    }
    if (!attempt.initiator || !isOpen(attempt) || now < attempt.retryAt) return false
    attempt.retryAt = now + backoff(RETRY_DIRECT[0], attempt.retries++, RETRY_DIRECT[1])
    return this.#isParallel.get(attempt.peer) === true && this.#othersOf(attempt).length === 0
  }

  /** Returns the other connections to the same member. */
  #othersOf({ peer, attempt }: Dial): Attempt[] {
    return [...this.#attempts.values()].filter((other) => other.peer === peer && other.attempt !== attempt)
  }

  /** Accepts a connection. The dialer's first negotiation step shows which route it has chosen. */
  #accept(iceServers: readonly RTCIceServer[], events: Events, dial: Dial): Connection {
    let chosen: Connection | null = null
    const choose = ({ type }: Negotiation): Connection => {
      if (type === 'socket') return this.#byServer(false, events, dial)
      if (this.#webRtc !== null) return this.#byWebRtc(this.#webRtc, false, iceServers, events, dial)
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
    dial: Dial,
  ): Connection {
    const { peer } = dial
    // Only an attempt that was answered, but never opened, shows that WebRTC finds no path.
    const lacksPath = (): boolean => attempt.state === 'connecting' && attempt.answeredAt !== null
    const ended = (reason: string): void => {
      const hasFailed = lacksPath()
      if (!this.#end(attempt)) return
      const isCovered = attempt.race === 'behind' || this.#othersOf(dial).some(({ state }) => state !== 'silent')
      events.onclose(reason, hasFailed && (isCovered || this.#turnsToServer(peer)))
    }
    const attempt = this.#begin(dial, initiator, (reason) => {
      connection.close()
      ended(reason)
    })
    const connection = webRtc(initiator, iceServers, {
      ...events,
      onsignal: (step) => events.onsignal(allowingParallel(step)),
      onroute: (route) => {
        events.onroute?.(route)
        // A fallback that opened now would be replaced immediately, which costs a synchronization.
        if (attempt.race === 'racing')
          this.#othersOf(dial)
            .find(({ state }) => state === 'connecting')
            ?.abort('WebRTC has found a path')
        attempt.race = 'won'
      },
      onclose: ended,
    })
    return {
      signal: (step) => {
        if (step.type === 'answer') {
          attempt.answeredAt ??= this.#now()
          remember(this.#isParallel, peer, step.parallel === true)
        }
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
        if (lacksPath()) this.#failed.delete(peer)
        this.#end(attempt)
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
    remember(this.#failed, peer, 'server')
    return true
  }

  /** Connects through a signaling server. The replica gets its ports immediately. */
  #byServer(initiator: boolean, events: Events, dial: Dial): Connection {
    // Records a failure unless the attempt ran beside another, and returns true if it is no news.
    const isExtra = this.#othersOf(dial).length > 0
    const failed = (): boolean => isExtra || this.#serverFailed(dial.peer)
    if (!this.#servers.links) return refuse('no signaling server here carries links between members', events, failed())
    const { ends, ports } = portsOfLink()
    events.onchannels(ends)
    events.onroute?.('relayed')
    const ended = (reason: string): void => {
      // `again` suppresses the notice: WebRTC remains to be tried, or the failure was already
      // reported.
      const again = attempt.state === 'connecting' && (failed() || this.#webRtc !== null)
      if (this.#end(attempt)) events.onclose(reason, again)
    }
    const relayed = openThroughServer(this.#servers, { ports, initiator, onsignal: events.onsignal, onclose: ended })
    const attempt = this.#begin(dial, initiator, (reason) => {
      relayed.close(reason)
      ended(reason)
    })
    attempt.relayed = relayed
    return {
      signal: relayed.signal,
      close: () => {
        if (attempt.state === 'connecting') failed()
        this.#end(attempt)
        relayed.close('the connection was closed')
      },
    }
  }

  /**
   * Records that relaying to this member has failed too. Returns whether that was already known.
   */
  #serverFailed(peer: ReplicaId): boolean {
    const was = this.#failed.get(peer)
    remember(this.#failed, peer, 'neither')
    return was === 'neither'
  }

  #begin(dial: Dial, initiator: boolean, abort: Attempt['abort']): Attempt {
    const since = this.#now()
    const attempt: Attempt = {
      ...dial,
      initiator,
      since,
      // The accepting side already has the dialer's description.
      answeredAt: initiator ? null : since,
      state: 'connecting',
      race: 'headStart',
      relayed: null,
      retryAt: since + RETRY_DIRECT[0],
      retries: 0,
      abort,
    }
    this.#attempts.set(attemptKey(dial.peer, dial.attempt), attempt)
    return attempt
  }

  /** Marks the attempt as over. Returns false if it already was. */
  #end(attempt: Attempt): boolean {
    attempt.state = 'over'
    pageRelays.delete(attempt)
    return this.#attempts.delete(attemptKey(attempt.peer, attempt.attempt))
  }
}

const isOpen = ({ state }: Attempt): boolean => state === 'open'

/** Sets a member's entry, and evicts the oldest one beyond PEERS_MAX. */
function remember<T>(entries: Map<ReplicaId, T>, peer: ReplicaId, value: T): void {
  entries.delete(peer)
  entries.set(peer, value)
  const oldest = entries.keys().next()
  if (entries.size > PEERS_MAX && !oldest.done) entries.delete(oldest.value)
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
