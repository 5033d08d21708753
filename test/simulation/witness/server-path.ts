import type { ServerSocket } from '../../../src/signaling/server-connection.ts'
import type { Node } from '../node.ts'
import type { World } from '../world.ts'
import type { LogServer } from './log-server.ts'

/** How pages reach signaling servers. */
export interface ServerPath {
  readonly world: World
  readonly urls: readonly string[]
  /** The process that answers this page at this address now. */
  at(node: Node, url: string): LogServer
  /** Milliseconds that a message needs. */
  latency(): number
  /** Does a message between this page and the server arrive now? */
  reaches(node: Node, url: string): boolean
}

/** The pause before a message that was lost is sent again, in milliseconds. It doubles. */
const AGAIN_MS = 200

/**
 * A TCP connection of a page's process with a server's. What is sent while the path is cut arrives
 * later. The end of one process is known to the other one when a message or its answer gets
 * through.
 */
export class Wire {
  readonly server: LogServer
  readonly #path: ServerPath
  readonly node: Node
  readonly #boot: number
  readonly #url: string
  readonly #lost: () => void
  /** Called at the server when it learns that the page has closed the connection. */
  onclosed: () => void = () => undefined
  /** What is on its way, in order, as a connection keeps it: each arrival brings the oldest. */
  readonly #toServer: (() => void)[] = []
  readonly #toPage: (() => void)[] = []
  #isOpen = true

  /** `lost`: called in the page when the server's process has ended. */
  constructor(path: ServerPath, node: Node, url: string, lost: () => void) {
    this.server = path.at(node, url)
    this.#path = path
    this.node = node
    this.#boot = node.boot
    this.#url = url
    this.#lost = lost
    this.#watch()
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Runs `arrive` at the server, after all that was sent before. */
  toServer(arrive: () => void): void {
    this.#toServer.push(() => this.server.ended || arrive())
    this.#pass(() => this.#toServer.shift()?.())
  }

  /** Runs `arrive` in the page, after all that the server has sent before. */
  toPage(arrive: () => void): void {
    if (this.server.ended) return
    this.#toPage.push(arrive)
    this.#pass(() => this.#inPage(() => this.#toPage.shift()?.()))
  }

  /** What is still on its way is lost, so a record may be cut at any block. */
  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#pass(() => this.server.ended || this.onclosed(), false)
  }

  /** Soon both sides notice whether the other one's process is gone. */
  #watch(): void {
    if (!this.#isOpen) return
    const { world } = this.#path
    if (this.node.boot !== this.#boot || this.node.replica === null) return this.close()
    if (this.server.ended)
      return this.#pass(() =>
        this.#inPage(() => {
          this.#isOpen = false
          this.#lost()
        }),
      )
    world.after(100, null, () => this.#watch())
  }

  #inPage(act: () => void): void {
    if (this.node.boot === this.#boot) this.#path.world.after(0, this.node, () => this.#isOpen && act())
  }

  #pass(arrive: () => void, whileOpen = true, pause = AGAIN_MS): void {
    const { world, latency, reaches } = this.#path
    world.after(latency(), null, () => {
      if (whileOpen && !this.#isOpen) return
      if (reaches(this.node, this.#url)) arrive()
      else world.after(pause, null, () => this.#pass(arrive, whileOpen, 2 * pause))
    })
  }
}

/**
 * A page's WebSocket. It becomes a connection to the server's log, or one for signals. That one
 * carries none here: it only tells what the server can do.
 */
export class SimulatedSocket implements ServerSocket {
  readyState = 0
  binaryType = ''
  onopen: (() => void) | null = null
  onmessage: ((event: { readonly data: string | ArrayBufferLike }) => void) | null = null
  onclose: (() => void) | null = null
  readonly #wire: Wire
  #pass: ((request: Uint8Array | null) => void) | null = null

  constructor(path: ServerPath, node: Node, url: string) {
    const wire = new Wire(path, node, url, () => this.#closed())
    this.#wire = wire
    wire.onclosed = () => this.#pass?.(null)
    wire.toServer(() =>
      wire.toPage(() => {
        this.readyState = 1
        this.onopen?.()
      }),
    )
  }

  send(data: string | Uint8Array): void {
    const wire = this.#wire
    if (typeof data !== 'string') wire.toServer(() => this.#pass?.(data))
    else if (data.includes('"ping"')) wire.toServer(() => this.#answer(JSON.stringify({ type: 'pong', keeps: true })))
    else if (data.includes('"keep"'))
      wire.toServer(() => {
        this.#pass = wire.server.accept(wire, (message) => this.#answer(message))
      })
  }

  close(): void {
    this.readyState = 3
    this.#wire.close()
  }

  #answer(message: string | Uint8Array | null): void {
    this.#wire.toPage(() => {
      if (message === null) this.#closed()
      else this.onmessage?.({ data: typeof message === 'string' ? message : message.buffer })
    })
  }

  #closed(): void {
    this.close()
    this.onclose?.()
  }
}
