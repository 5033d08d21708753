import type { Access } from '../server/access.ts'
import type { ClientState, Hub, HubClient } from '../server/hub.ts'
import type { IceAnswer, IceIssuer, IceServer } from '../server/ice.ts'
import { MiB } from '../server/limits.ts'
import { CLOSE, type Line } from '../server/line.ts'
import type { ObjectSocket } from './platform.ts'

/** The state that is attached to a socket, so that it survives the Durable Object's hibernation. */
export interface Attachment {
  readonly address: string
  /** The result of authorizing the connection, such as its owner and quota. */
  readonly access: Access
  /** What the connection is used for, such as its subscriptions, so that the Hub can resume it. */
  readonly state?: ClientState
  /**
   * The result of the Worker's function `ice`, if it has one: null after a failure, and `spent` once
   * the page has it or the object has hibernated.
   */
  readonly ice?: readonly IceServer[] | null | 'spent' | undefined
}

/** What all connections of an object share. `fixedIce` has the servers of `TABKEEPER_ICE`. */
export interface ObjectServices {
  readonly hub: Hub
  readonly issuer: IceIssuer
  readonly fixedIce: readonly IceServer[]
}

/**
 * A paused connection is closed if it queues more bytes than this. A page's send window is smaller.
 */
const QUEUED_BYTES_MAX = 8 * MiB
const OPEN = 1

/**
 * Connects a Durable Object's WebSocket to the Hub, the core of the signaling server. The runtime
 * cannot pause a socket, so the messages of a paused connection are queued here instead.
 */
export class ObjectConnection implements Line {
  readonly address: string
  readonly #socket: ObjectSocket
  readonly #access: Access
  readonly #client: HubClient
  readonly #onclosed: () => void
  readonly #queue: (string | Uint8Array)[] = []
  #ice: Attachment['ice']
  #queuedBytes = 0
  #isPaused = false
  #isClosed = false
  /** The JSON of the state that was last attached. */
  #saved = ''

  constructor(
    services: ObjectServices,
    socket: ObjectSocket,
    { address, access, state, ice }: Attachment,
    onclosed: () => void,
  ) {
    this.address = address
    this.#socket = socket
    this.#access = access
    this.#onclosed = onclosed
    this.#ice = ice
    this.#client = services.hub.connect(this, access, () => this.#answerIce(services), state)
  }

  async received(data: string | Uint8Array): Promise<void> {
    if (this.#isClosed) return
    this.#queue.push(data)
    this.#queuedBytes += data.length
    if (this.#queuedBytes > QUEUED_BYTES_MAX) return this.close(CLOSE.overLimit, 'too much queued')
    this.#deliver()
    await this.save()
  }

  /** Attaches the connection's state to its socket, if it has changed. */
  async save(): Promise<void> {
    const state = await this.#client.state()
    const text = JSON.stringify(state)
    if (text === this.#saved || this.#isClosed) return
    this.#saved = text
    const ice = this.#ice === undefined ? undefined : 'spent'
    try {
      this.#socket.serializeAttachment({ address: this.address, access: this.#access, state, ice } satisfies Attachment)
    } catch {
      // The runtime limits the size of an attachment.
      this.close(CLOSE.overLimit, 'too many topics')
    }
  }

  send(message: string | Uint8Array): void {
    if (this.#socket.readyState === OPEN) this.#socket.send(message)
  }

  /** Always 0, because the runtime does not expose the size of the send buffer. */
  unsentBytes(): number {
    return 0
  }

  close(code: number, reason: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    try {
      this.#socket.close(code, reason)
    } catch {
      // The runtime has closed it already.
    }
    // Notify asynchronously, because the hub may be the caller and does not expect reentrancy.
    queueMicrotask(() => {
      this.#client.closed()
      this.#onclosed()
    })
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    queueMicrotask(() => this.#deliver())
  }

  async #answerIce({ issuer, fixedIce }: ObjectServices): Promise<IceAnswer> {
    const ice = this.#ice
    if (ice === undefined) return issuer.answer(this.address, fixedIce)
    if (ice === 'spent') {
      // Only the Worker can call the function, which it does when the page reconnects.
      this.close(CLOSE.normal, 'reconnect for new ICE servers')
      return { iceServers: [] }
    }
    return issuer.answer(this.address, fixedIce, async () => {
      this.#ice = 'spent'
      return ice
    })
  }

  #deliver(): void {
    while (!this.#isPaused && !this.#isClosed && this.#queue.length > 0) {
      const data = this.#queue.shift() as string | Uint8Array
      this.#queuedBytes -= data.length
      this.#client.received(data)
    }
  }
}
