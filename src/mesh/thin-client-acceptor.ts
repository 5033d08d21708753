import { VERSION } from '../base/build.ts'
import type { FramePipe } from '../base/frame-pipe.ts'
import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { MemberRole, Negotiation, Signal } from '../signaling/signal.ts'
import { channelPipe } from './channel-pipe.ts'
import { type Connection, type OpenConnection, type RelayRace, STEPS_MAX } from './connection.ts'
import { DIALING } from './dialing-limits.ts'
import type { MeshOptions } from './mesh-api.ts'

/**
 * `topic` is the publish/subscribe topic on which thin clients and members exchange signals, the
 * messages that set up connections. `incarnation` is a number that grows each time the replica is
 * started.
 */
export interface AcceptorParts
  extends Pick<MeshOptions, 'topic' | 'ensemble' | 'self' | 'incarnation' | 'signaling' | 'iceServers' | 'now'> {
  readonly openConnection: OpenConnection
  readonly withRelay?: RelayRace
  /**
   * Called with each connection's `bulk` channel, which carries the thin client's files, before it
   * opens. Returns a function to call when the connection has ended.
   */
  readonly files?: (channel: RTCDataChannel) => () => void
  /** Called whenever a client looks for a member, which it does only while it has no connection. */
  readonly onSeek?: (client: ReplicaId) => void
  /** How many clients are admitted in addition to `LIMITS.clientLinksMax`. */
  readonly extraClients?: number
}

/** A thin client that is connected or connecting. */
interface ClientState {
  readonly attempt: number
  /** The key that has signed the client's first step. Undefined if the signals are not signed. */
  readonly pageKey: string | undefined
  readonly since: number
  connection: Connection | null
  /** The client's negotiation steps that arrived before the connection was created. */
  readonly steps: Negotiation[]
  open: boolean
  /**
   * Closes the connection's data channels and stops the code that serves them. It must be called
   * explicitly, because the channels may fire no event when this page closes the connection itself.
   */
  endChannels: () => void
}

/**
 * Called for each client that has connected. `pipe` carries ZooKeeper's client protocol. The data
 * channel `talk` carries the messages that pages send each other through `keeper.channel`.
 */
type Admit = (pipe: FramePipe, talk: RTCDataChannel, client: ReplicaId) => void

/**
 * Accepts connections from thin clients, which are pages without a replica. Their data
 * reaches only the replica's client protocol, the file store and the channel relay, so no thin
 * client can become a member this way. It has no timers: the worker's ticks drive it.
 */
export class ThinClientAcceptor {
  readonly #parts: AcceptorParts
  readonly #admit: Admit
  readonly #clients = new Map<ReplicaId, ClientState>()
  #role: MemberRole | null = null
  #open = true

  constructor(parts: AcceptorParts, admit: Admit) {
    this.#parts = parts
    this.#admit = admit
  }

  async join(): Promise<void> {
    const { signaling, topic, self } = this.#parts
    await signaling.join(topic, (signal) => this.#receive(signal), self)
  }

  /** Sets the replica's role. Null means that it serves no clients now. */
  roleChanged(role: MemberRole | null): void {
    this.#role = role
  }

  ticked(): void {
    const now = this.#parts.now()
    for (const [client, state] of this.#clients)
      if (!state.open && now - state.since > DIALING.connectWithin) this.#end(client, state)
  }

  /** Closes every connection synchronously. */
  close(): void {
    this.#open = false
    for (const [client, state] of this.#clients) this.#end(client, state)
    this.#parts.signaling.leave()
  }

  #receive(signal: Signal): void {
    const { ensemble, self, incarnation, signaling } = this.#parts
    const { from: client, pageKey } = signal
    if (!this.#open || client === self) return
    // A client broadcasts `seek`, and sends an offer to one of the members that answer `here`.
    if (signal.kind === 'seek') {
      this.#parts.onSeek?.(client)
      if (this.#role === null) return
      if (this.#isFull) return this.#full(client, pageKey)
      signaling.send(
        { kind: 'here', ensemble, from: self, incarnation, version: VERSION, to: client, pageKey, stands: this.#role },
        client,
      )
    } else if (signal.kind === 'signal' && signal.to === self && signal.ensemble === ensemble)
      this.#step(client, pageKey, signal.attempt, signal.data)
  }

  get #isFull(): boolean {
    return this.#clients.size >= LIMITS.clientLinksMax + (this.#parts.extraClients ?? 0)
  }

  /**
   * Tells the client that this member accepts no more clients. Without an answer, the client would
   * assume that the member is gone, and keep asking.
   */
  #full(client: ReplicaId, pageKey: string | undefined): void {
    const { ensemble, self, incarnation, signaling } = this.#parts
    signaling.send({ kind: 'full', ensemble, from: self, incarnation, version: VERSION, to: client, pageKey }, client)
  }

  /**
   * Handles a client's negotiation step. An attempt begins with an offer, or with the relay's
   * description if the client's WebRTC makes none. It replaces that client's earlier connection.
   */
  #step(client: ReplicaId, pageKey: string | undefined, attempt: number, step: Negotiation): void {
    // Without a signaling server, this member cannot accept a relayed connection.
    if (step.type === 'socket' && this.#parts.withRelay === undefined) return
    const known = this.#clients.get(client)
    // Another client that uses this id must not add a route to the connection, or end it.
    if (known !== undefined && known.pageKey !== pageKey) return
    if (known?.attempt === attempt) {
      if (known.connection !== null) known.connection.signal(step)
      else if (known.steps.length < STEPS_MAX) known.steps.push(step)
      return
    }
    const isFirst = step.type === 'offer' || step.type === 'socket'
    if (!isFirst || attempt < (known?.attempt ?? 0)) return
    if (known !== undefined) this.#end(client, known)
    if (this.#role === null) return
    if (this.#isFull) return this.#full(client, pageKey)
    const state: ClientState = {
      attempt,
      pageKey,
      since: this.#parts.now(),
      connection: null,
      steps: [step],
      open: false,
      endChannels: () => undefined,
    }
    this.#clients.set(client, state)
    void Promise.resolve(this.#parts.iceServers()).then((servers) => this.#connect(client, state, servers))
  }

  #connect(client: ReplicaId, state: ClientState, servers: readonly RTCIceServer[]): void {
    if (this.#clients.get(client) !== state) return
    const { ensemble, self, incarnation, signaling, openConnection, withRelay } = this.#parts
    const open = withRelay?.(openConnection) ?? openConnection
    const { attempt, pageKey } = state
    const head = { kind: 'signal', ensemble, from: self, incarnation, to: client, attempt, pageKey } as const
    const connection = open(false, servers, {
      onchannels: ({ control, bulk, talk }) => {
        const pipe = channelPipe(control)
        const endFiles = this.#parts.files?.(bulk)
        state.endChannels = () => {
          pipe.close()
          endFiles?.()
          talk.close()
        }
        pipe.onclose = () => this.#end(client, state)
        control.addEventListener('open', () => {
          state.open = true
          this.#admit(pipe, talk, client)
          // `admit` has replaced `pipe.onclose` with its own handler. Wrap that handler, so that
          // `#end` is still called.
          const closed = pipe.onclose
          pipe.onclose = (reason) => {
            closed?.(reason)
            this.#end(client, state)
          }
        })
      },
      onsignal: (data) => signaling.send({ ...head, data }, client),
      onclose: () => this.#end(client, state),
    })
    if (this.#clients.get(client) !== state) return connection.close()
    state.connection = connection
    for (const step of state.steps.splice(0)) connection.signal(step)
  }

  #end(client: ReplicaId, state: ClientState): void {
    if (this.#clients.get(client) === state) this.#clients.delete(client)
    const { connection, endChannels } = state
    // Closing the pipe calls this method again, so clear the state first.
    state.connection = null
    state.endChannels = () => undefined
    connection?.close()
    endChannels()
  }
}
