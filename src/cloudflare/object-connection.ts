import type { Access } from '../server/access.ts'
import type { ClientState, Hub, HubClient } from '../server/hub.ts'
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
  #queuedBytes = 0
  #isPaused = false
  #isClosed = false
  /** The JSON of the state that was last attached. */
  #saved = ''

  constructor(hub: Hub, socket: ObjectSocket, { address, access, state }: Attachment, onclosed: () => void) {
    this.address = address
    this.#socket = socket
    this.#access = access
    this.#onclosed = onclosed
    this.#client = hub.connect(this, access, state)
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
    try {
      this.#socket.serializeAttachment({ address: this.address, access: this.#access, state } satisfies Attachment)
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

  #deliver(): void {
    while (!this.#isPaused && !this.#isClosed && this.#queue.length > 0) {
      const data = this.#queue.shift() as string | Uint8Array
      this.#queuedBytes -= data.length
      this.#client.received(data)
    }
  }
}
