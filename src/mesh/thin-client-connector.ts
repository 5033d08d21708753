import { KeeperError } from '../base/errors.ts'
import type { FramePipe } from '../base/frame-pipe.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Negotiation, Signal } from '../signaling/signal.ts'
import { NO_ENSEMBLE } from '../signaling/signal.ts'
import { channelPipe } from './channel-pipe.ts'
import type { Connection, OpenConnection, RelayRace } from './connection.ts'
import type { MeshOptions } from './mesh-api.ts'

/**
 * `topic` is the publish/subscribe topic on which thin clients and members exchange signals, the
 * messages that set up connections. `self` is a random id for this page.
 */
export interface ConnectorParts extends Pick<MeshOptions, 'topic' | 'self' | 'signaling' | 'iceServers' | 'random'> {
  readonly openConnection: OpenConnection
  readonly withRelay?: RelayRace
  /** The ensemble to connect to. If null, the first member that accepts clients decides. */
  readonly ensemble: EnsembleId | null
  /** Starts a timer, in milliseconds, and returns a function that cancels it. */
  readonly after: (ms: number, then: () => void) => () => void
  /** Called with the `bulk` data channel, which carries files, of each connection that opens. */
  readonly files?: (channel: RTCDataChannel) => void
  /** Called with the `talk` data channel, which carries channel messages between pages. */
  readonly talk?: (channel: RTCDataChannel) => void
}

/** All times are in milliseconds. */
const CALL = {
  /**
   * How often the `seek` signal is repeated, because a signaling server may still be connecting.
   */
  seekEvery: 500,
  /** How long the search lasts if no member answers. */
  seekFor: 3000,
  /**
   * How long to wait for more answers after the first one. Otherwise the fastest member would get
   * all clients.
   */
  gather: 150,
  /** Replaces `gather` as long as every member that has answered is at its client limit. */
  gatherPlaces: 1000,
  /** How long the connection to the chosen member may take. */
  connectWithin: 5000,
} as const

type Step = (attempt: number, step: Negotiation) => void

/**
 * Connects a thin client, a page without a replica, to a randomly chosen *member*, a
 * page or process that runs a replica. When that member is gone, the next `connect` fails over to
 * another one.
 */
export class ThinClientConnector {
  readonly #parts: ConnectorParts
  #ensemble: EnsembleId | null
  #attempt: number
  /** Receives the members' answers while a search is running. */
  #answered: ((member: ReplicaId, full: boolean) => void) | null = null
  /** The chosen member, with the handlers for its negotiation steps and for its refusal. */
  #partner: { readonly member: ReplicaId; readonly step: Step; readonly full: () => void } | null = null
  /**
   * The members that `connect` avoids if it has a choice: the one of the last successful
   * connection, and those that were tried since.
   */
  readonly #tried = new Set<ReplicaId>()
  #hangUp: (() => void) | null = null

  constructor(parts: ConnectorParts) {
    this.#parts = parts
    this.#ensemble = parts.ensemble
    this.#attempt = Math.floor(parts.random() * 2 ** 31)
  }

  /** The ensemble's id, or null if none was given and no member has answered yet. */
  get ensemble(): EnsembleId | null {
    return this.#ensemble
  }

  /** The member to which this page is connected or connecting. */
  get member(): ReplicaId | null {
    return this.#partner?.member ?? null
  }

  async join(): Promise<void> {
    const { signaling, topic, self } = this.#parts
    await signaling.join(topic, (signal) => this.#receive(signal), self)
  }

  /**
   * Closes the current connection, and opens a new one. Rejects if no member answers, or if the
   * chosen one is unreachable or has become full; the caller should then retry. Rejects with
   * `TooManySessions` if all members that answer are full.
   */
  async connect(): Promise<FramePipe> {
    this.#hangUp?.()
    const { members, full } = await this.#seek()
    if (members.length === 0 && full > 0)
      throw new KeeperError('TooManySessions', `All ${full} members that answered have reached their client limit.`)
    const fresh = members.filter((member) => !this.#tried.has(member))
    if (fresh.length === 0) this.#tried.clear()
    const choice = fresh.length === 0 ? members : fresh
    const member = choice[Math.floor(this.#parts.random() * choice.length)]
    if (member === undefined) throw new Error('No member answers.')
    this.#tried.add(member)
    return this.#dial(member, await this.#parts.iceServers())
  }

  /** Closes the current connection, which calls the `onclose` of its pipe. */
  hangUp(): void {
    this.#hangUp?.()
  }

  close(): void {
    this.#hangUp?.()
    this.#parts.signaling.leave()
  }

  /**
   * Broadcasts `seek`. Resolves with the members that answered `here`, and the number of those that
   * answered `full` because they have reached their client limit.
   */
  #seek(): Promise<{ readonly members: readonly ReplicaId[]; readonly full: number }> {
    const { signaling, self, after } = this.#parts
    return new Promise((resolve) => {
      const found = new Set<ReplicaId>()
      const full = new Set<ReplicaId>()
      let stopAsking = (): void => {}
      let stopWaiting = (): void => {}
      const done = (): void => {
        stopAsking()
        stopWaiting()
        this.#answered = null
        resolve({ members: [...found], full: full.size })
      }
      const ask = (): void => {
        signaling.send({ kind: 'seek', ensemble: NO_ENSEMBLE, from: self, incarnation: 0 })
        stopAsking = after(CALL.seekEvery, ask)
      }
      const waitAtMost = (ms: number): void => {
        stopWaiting()
        stopWaiting = after(ms, done)
      }
      this.#answered = (member, isFull) => {
        if (!isFull && found.size === 0) waitAtMost(CALL.gather)
        else if (isFull && found.size + full.size === 0) waitAtMost(CALL.gatherPlaces)
        const answers = isFull ? full : found
        answers.add(member)
      }
      stopWaiting = after(CALL.seekFor, done)
      ask()
    })
  }

  /** Resolves with a pipe for ZooKeeper's client protocol once the `control` channel is open. */
  #dial(member: ReplicaId, servers: readonly RTCIceServer[]): Promise<FramePipe> {
    const { self, signaling, openConnection, withRelay, after } = this.#parts
    const open = withRelay?.(openConnection) ?? openConnection
    const attempt = ++this.#attempt
    const ensemble = this.#ensemble ?? NO_ENSEMBLE
    const head = { kind: 'signal', ensemble, from: self, incarnation: 0, to: member, attempt } as const
    return new Promise((resolve, reject) => {
      let pipe: FramePipe | null = null
      let connection: Connection | null = null
      let opened = false
      const hangUp = (): void => {
        stop()
        if (this.#hangUp !== hangUp) return
        this.#hangUp = null
        this.#partner = null
        connection?.close()
        pipe?.close()
        reject(new Error(`Replica ${member} cannot be reached.`))
      }
      const stop = after(CALL.connectWithin, hangUp)
      this.#hangUp = hangUp
      connection = open(true, servers, {
        onchannels: ({ control, bulk, talk }) => {
          const made = channelPipe(control, LIMITS.messageBytesMax)
          pipe = made
          control.addEventListener('open', () => {
            stop()
            opened = true
            this.#tried.clear()
            // When this connection ends, another member is tried first.
            this.#tried.add(member)
            this.#parts.files?.(bulk)
            this.#parts.talk?.(talk)
            resolve(made)
          })
        },
        onsignal: (data) => signaling.send({ ...head, data }, member),
        onclose: hangUp,
      })
      this.#partner = {
        member,
        step: (of, step) => {
          if (of === attempt) connection?.signal(step)
        },
        full: () => {
          if (!opened) hangUp()
        },
      }
    })
  }

  #receive(signal: Signal): void {
    if (!('to' in signal) || signal.to !== this.#parts.self) return
    if (signal.kind === 'here' || signal.kind === 'full') {
      const full = signal.kind === 'full'
      // The chosen member has given its last slot to another client meanwhile.
      if (full && signal.from === this.#partner?.member) return this.#partner.full()
      if (this.#answered === null) return
      if (!full) this.#ensemble ??= signal.ensemble
      if (signal.ensemble === (this.#ensemble ?? signal.ensemble)) this.#answered(signal.from, full)
    } else if (signal.kind === 'signal' && signal.from === this.#partner?.member)
      this.#partner.step(signal.attempt, signal.data)
  }
}
