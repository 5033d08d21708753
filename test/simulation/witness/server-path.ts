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

  /** Asks the server. The page has the answer after two ways. */
  ask<T>(answer: (server: LogServer) => T, then: (said: T) => void): void {
    this.#toServer.push(() => {
      if (this.server.ended) return
      const said = answer(this.server)
      this.#toPage.push(() => this.#inPage(() => then(said)))
      this.#pass(() => this.#toPage.shift()?.())
    })
    this.#pass(() => this.#toServer.shift()?.())
  }

  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#pass(() => this.server.release(this), false)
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

/** A page's connection for signals. It carries none here: it only tells what the server can do. */
export class SignalSocket implements ServerSocket {
  readyState = 0
  binaryType = ''
  onopen: (() => void) | null = null
  onmessage: ((event: { readonly data: string }) => void) | null = null
  onclose: (() => void) | null = null
  readonly #wire: Wire

  constructor(path: ServerPath, node: Node, url: string) {
    this.#wire = new Wire(path, node, url, () => {
      this.readyState = 3
      this.onclose?.()
    })
    this.#wire.ask(
      () => undefined,
      () => {
        this.readyState = 1
        this.onopen?.()
      },
    )
  }

  send(data: string | Uint8Array): void {
    if (typeof data !== 'string' || !data.includes('"ping"')) return
    this.#wire.ask(
      () => JSON.stringify({ type: 'pong', keeps: true }),
      (pong) => this.onmessage?.({ data: pong }),
    )
  }

  close(): void {
    this.readyState = 3
    this.#wire.close()
  }
}
