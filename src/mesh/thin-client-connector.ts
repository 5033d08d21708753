import { VERSION } from '../base/build.ts'
import { KeeperError } from '../base/errors.ts'
import type { FramePipe } from '../base/frame-pipe.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Signal } from '../signaling/signal.ts'
import { NO_ENSEMBLE } from '../signaling/signal.ts'
import { channelPipe } from './channel-pipe.ts'
import type { Connection, OpenConnection, RelayRace } from './connection.ts'
import { DIALING } from './dialing-limits.ts'
import { MemberSearch } from './member-search.ts'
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
  /** If set, members of another version are reported to it, and are not connected to. */
  readonly otherVersion?: (version: number) => void
}

/** How long the chosen member may take to answer a description, in milliseconds. */
const ANSWER_WITHIN = 5000

/** A member has answered the search, but no connection to it has opened. The message says why. */
export class UnreachableError extends Error {}

/** The connection to the chosen member. */
interface Call {
  readonly member: ReplicaId
  readonly attempt: number
  /** If true, the first deadline is never extended. */
  readonly isHurried: boolean
  readonly resolve: (pipe: FramePipe) => void
  readonly reject: (error: Error) => void
  state: 'connecting' | 'open'
  connection?: Connection
  pipe?: FramePipe
  cancelDeadline?: () => void
}

/**
 * Connects a thin client, a page without a replica, to a randomly chosen *member*, a
 * page or process that runs a replica. When that member is gone, the next `connect` fails over to
 * another one.
 */
export class ThinClientConnector {
  readonly #parts: ConnectorParts
  #ensemble: EnsembleId | null
  #attempt: number
  #search: MemberSearch | null = null
  #call: Call | null = null
  /**
   * The members that `connect` avoids if it has a choice: the one of the last successful
   * connection, and those that were tried since.
   */
  readonly #tried = new Set<ReplicaId>()
  /** True if the latest call has opened, so that the next one is a failover. */
  #wasConnected = false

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
    return this.#call?.member ?? null
  }

  async join(): Promise<void> {
    const { signaling, topic, self } = this.#parts
    await signaling.join(topic, (signal) => this.#receive(signal), self)
  }

  /**
   * Closes the current connection, and opens a new one. Rejects if no member answers, or with
   * UnreachableError if the chosen one is unreachable or has become full; the caller should then
   * retry. Rejects with `TooManySessions` if all members that answer are full.
   */
  async connect(): Promise<FramePipe> {
    const { signaling, self, after, iceServers } = this.#parts
    this.hangUp()
    const search = new MemberSearch(after, () =>
      signaling.send({ kind: 'seek', ensemble: NO_ENSEMBLE, from: self, incarnation: 0 }),
    )
    this.#search = search
    await search.ended
    const member = this.#choose(search)
    const servers = await iceServers()
    if (this.#search !== search) throw new Error('This page has hung up.')
    this.#search = null
    // In a failover a session is at stake, so a member that stalls is soon left for another one.
    // Without signaling servers, the member is in this browser, and no line can be slow.
    const isHurried = (this.#wasConnected && search.available.size > 1) || this.#parts.withRelay === undefined
    this.#wasConnected = false
    return new Promise((resolve, reject) =>
      this.#dial({ member, attempt: ++this.#attempt, isHurried, resolve, reject, state: 'connecting' }, servers),
    )
  }

  /** Stops connecting, or closes the current connection, which calls the `onclose` of its pipe. */
  hangUp(): void {
    this.#search?.end()
    this.#search = null
    if (this.#call !== null) this.#end(this.#call, new Error('This page has hung up.'))
  }

  close(): void {
    this.hangUp()
    this.#parts.signaling.leave()
  }

  #choose({ available, atLimit }: MemberSearch): ReplicaId {
    if (available.size === 0 && atLimit.size > 0)
      throw new KeeperError(
        'TooManySessions',
        `All ${atLimit.size} members that answered have reached their client limit.`,
      )
    const untried = [...available].filter((member) => !this.#tried.has(member))
    if (untried.length === 0) this.#tried.clear()
    const choice = untried.length === 0 ? [...available] : untried
    const member = choice[Math.floor(this.#parts.random() * choice.length)]
    if (member === undefined) throw new Error('No member answers.')
    this.#tried.add(member)
    return member
  }

  /** Resolves the call with a pipe for ZooKeeper's client protocol once `control` is open. */
  #dial(call: Call, servers: readonly RTCIceServer[]): void {
    const { self, signaling, openConnection, withRelay } = this.#parts
    const { member, attempt } = call
    const open = withRelay?.(openConnection) ?? openConnection
    const ensemble = this.#ensemble ?? NO_ENSEMBLE
    this.#call = call
    this.#setDeadline(call, ANSWER_WITHIN)
    call.connection = open(true, servers, {
      onchannels: ({ control, bulk, talk }) => {
        const pipe = channelPipe(control, LIMITS.messageBytesMax)
        call.pipe = pipe
        control.addEventListener('open', () => {
          call.state = 'open'
          call.cancelDeadline?.()
          this.#wasConnected = true
          this.#tried.clear()
          // When this connection ends, another member is tried first.
          this.#tried.add(member)
          this.#parts.files?.(bulk)
          this.#parts.talk?.(talk)
          call.resolve(pipe)
        })
      },
      onsignal: (data) => {
        if (data.type !== 'candidate' && !call.isHurried) this.#setDeadline(call, ANSWER_WITHIN)
        signaling.send({ kind: 'signal', ensemble, from: self, incarnation: 0, to: member, attempt, data }, member)
      },
      onclose: (reason) => this.#end(call, new UnreachableError(reason)),
    })
  }

  #setDeadline(call: Call, ms: number): void {
    if (call.state === 'open') return
    call.cancelDeadline?.()
    call.cancelDeadline = this.#parts.after(ms, () =>
      this.#end(call, new UnreachableError(call.connection?.explain?.() ?? 'WebRTC did not connect in time')),
    )
  }

  #end(call: Call, error: Error): void {
    call.cancelDeadline?.()
    if (this.#call !== call) return
    this.#call = null
    call.connection?.close()
    call.pipe?.close()
    call.reject(error)
  }

  #receive(signal: Signal): void {
    if (!('to' in signal) || signal.to !== this.#parts.self) return
    const call = this.#call
    if (call?.member === signal.from) {
      if (signal.kind === 'full' && call.state === 'connecting')
        this.#end(call, new UnreachableError('it has given its last place to another page'))
      if (signal.kind !== 'signal' || signal.attempt !== call.attempt) return
      if (signal.data.type !== 'candidate' && !call.isHurried) this.#setDeadline(call, DIALING.connectWithin)
      call.connection?.signal(signal.data)
    } else if (this.#search !== null && (signal.kind === 'here' || signal.kind === 'full')) {
      if (signal.kind === 'here') this.#ensemble ??= signal.ensemble
      if (signal.ensemble !== (this.#ensemble ?? signal.ensemble)) return
      const { version = 0 } = signal
      const { otherVersion } = this.#parts
      if (version === VERSION || otherVersion === undefined) this.#search.answered(signal.from, signal.kind)
      else otherVersion(version)
    }
  }
}
