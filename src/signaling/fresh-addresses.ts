import { backoff } from '../base/backoff.ts'
import { CONNECTION, type ConnectionParts, type ServerSocket, type SocketEnd } from './server-connection.ts'

/**
 * Returns the current addresses of the signaling servers, for example with a fresh access token.
 */
export type AddressSource = () => readonly string[] | Promise<readonly string[]>

const CONNECTING = 0
const CLOSED = 3

/** Strips the query and the credentials, which may contain a token, from an address. */
export function withoutQuery(address: string): string {
  const { protocol, host, pathname } = new URL(address)
  return `${protocol}//${host}${pathname}`
}

/**
 * Supports a function as the `signaling` option. The function is called before each connection, so
 * that the address has a fresh token. Its first result fixes the list of servers. A server is
 * identified by its address without the query, because the token there changes.
 */
export class FreshAddresses {
  readonly #source: AddressSource
  readonly #parts: ConnectionParts
  readonly #failed: (message: string) => void
  #hasFailed = false
  #isEnded = false

  /**
   * `failed` is called when `source` fails. It is not called again until `source` has succeeded in
   * between.
   */
  constructor(source: AddressSource, parts: ConnectionParts, failed: (message: string) => void) {
    this.#source = source
    this.#parts = parts
    this.#failed = failed
  }

  /** Retries the function with backoff until it succeeds, then calls `found` with the servers. */
  async start(found: (servers: readonly string[]) => void): Promise<void> {
    const { after, random } = this.#parts
    for (let failures = 0; !this.#isEnded; failures++) {
      const addresses = await this.#ask()
      if (addresses !== null) return found(addresses.map(withoutQuery))
      const pause = random() * backoff(CONNECTION.backoffMin, failures, CONNECTION.backoffMax)
      await new Promise<void>((resolve) => after(pause, resolve))
    }
  }

  /**
   * Connects to a server that `start` has found, with a fresh address. The returned socket closes
   * if `source` fails, or no longer lists the server.
   */
  connect(server: string): ServerSocket {
    const socket = new LateSocket()
    void this.#ask().then((addresses) => {
      // If the function returns a single address, use it even if it differs: the server has moved.
      const [only] = addresses?.length === 1 ? addresses : []
      const address = addresses?.find((one) => withoutQuery(one) === server) ?? only
      socket.open(address === undefined ? null : () => this.#parts.connect(address))
    })
    return socket
  }

  end(): void {
    this.#isEnded = true
  }

  async #ask(): Promise<readonly string[] | null> {
    let stop = (): void => undefined
    const late = new Promise<never>((_, reject) => {
      stop = this.#parts.after(CONNECTION.openWithin, () => reject('it does not answer'))
    })
    try {
      const given: unknown = await Promise.race([this.#source(), late])
      const addresses = Array.isArray(given) ? given.map((one) => new URL(one).href) : []
      if (addresses.length === 0 || !addresses.every((one) => /^wss?:[^#]*$/.test(one)))
        throw new TypeError('it must return a list of ws: or wss: addresses')
      this.#hasFailed = false
      return addresses
    } catch (error) {
      if (!this.#hasFailed && !this.#isEnded)
        this.#failed(`The function \`signaling\` has failed, and is called again: ${String(error)}`)
      this.#hasFailed = true
      return null
    } finally {
      stop()
    }
  }
}

/**
 * A socket that can be returned before its address is known. After `open`, it delegates to the real
 * socket.
 */
class LateSocket implements ServerSocket {
  onopen: ((event: never) => void) | null = null
  onmessage: ((event: never) => void) | null = null
  onclose: ((event: never) => void) | null = null
  binaryType = 'arraybuffer'
  readonly #closeListeners: ((event: SocketEnd) => void)[] = []
  #socket: ServerSocket | null = null
  #isClosed = false

  get readyState(): number {
    return this.#socket?.readyState ?? (this.#isClosed ? CLOSED : CONNECTING)
  }

  get bufferedAmount(): number {
    return this.#socket?.bufferedAmount ?? 0
  }

  /** Opens the real socket. If `connect` is null, there is no address, and this socket closes. */
  open(connect: (() => ServerSocket) | null): void {
    const closed = (event: SocketEnd): void => {
      this.#isClosed = true
      for (const listener of [...this.#closeListeners, this.onclose]) listener?.(event as never)
    }
    try {
      this.#socket = this.#isClosed ? null : (connect?.() ?? null)
    } catch {
      // The browser refuses the address. The owner sees that as a failed connection.
    }
    const socket = this.#socket
    if (socket === null) return closed({})
    socket.binaryType = 'arraybuffer'
    socket.onopen = (event) => this.onopen?.(event)
    socket.onmessage = (event) => this.onmessage?.(event)
    socket.onclose = closed
  }

  addEventListener(_: 'close', listener: (event: SocketEnd) => void): void {
    this.#closeListeners.push(listener)
  }

  send(data: string | Uint8Array<ArrayBuffer>): void {
    this.#socket?.send(data)
  }

  close(): void {
    this.#isClosed = true
    this.#socket?.close()
  }
}
