import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from 'pg'
import { swallow } from '../../base/debug.ts'
import type { PeerMessage, Peers } from '../../server/peers.ts'
import { within } from '../../server/within.ts'
import { explain } from './failures.ts'
import { type PostgresConnections, VOLATILE } from './postgres-connections.ts'

/** PostgreSQL limits the payload of a notification to 8000 bytes. */
const PART_LENGTH = 7900
/** New messages are dropped while more than this many characters are queued for the database. */
const WAITING_MAX = 8 * 1024 * 1024
/** The time within which another process usually replies to a broadcast, in milliseconds. */
const ROUND_TRIP_MS = 100
/** The time within which a process must hear its own `hello`, in milliseconds. */
const ECHO_WITHIN = 1500

const DEAF =
  'NOTIFY does not arrive, as with a pooler in transaction mode. One process works, but several cannot pass signals to each other. For those, set a direct URL of the same database for LISTEN (keepDirect, --keep-direct).'

const NOTIFY = 'SELECT pg_notify($1, part) FROM unnest($2::text[]) AS part'

/**
 * Broadcasts messages between the signaling server processes that share a database, with LISTEN and
 * NOTIFY. Messages that are sent while a statement runs are batched into the next statement.
 *
 * A batch is encoded in base64, and split into notifications of the form `<sender> <parts left>
 * <part>`. The receiver can simply concatenate the parts, because the notifications of one
 * statement arrive together and in order.
 */
export class PostgresPeers implements Peers {
  readonly #connections: PostgresConnections
  readonly #directUrl: string | undefined
  readonly #channel: string
  readonly #notice: (message: string) => void
  readonly #self = randomBytes(8).toString('hex')
  readonly #listeners: ((message: PeerMessage) => void)[] = []
  /** Null while the connection is broken. */
  #client: Client | null = null
  readonly #waiting: PeerMessage[] = []
  #waitingLength = 0
  #isBusy = false
  #isClosed = false
  /** The parts received so far of a batch that is still incomplete. */
  #parts = ''
  /** True if this process has not heard its own `hello`. It then sends nothing. */
  #isDeaf = false
  #onecho: () => void = () => undefined
  /** True once another process has been heard. */
  hasSeenOthers = false

  /** `id` is the store's id. `directUrl` replaces the URL of `connections` for listening. */
  constructor(
    connections: PostgresConnections,
    id: string,
    directUrl: string | undefined,
    notice: (message: string) => void,
  ) {
    this.#connections = connections
    this.#channel = `tabkeeper_${id}`
    this.#directUrl = directUrl
    this.#notice = notice
  }

  get isConnected(): boolean {
    return this.#client !== null
  }

  send(message: PeerMessage): void {
    if (this.#client === null || this.#isDeaf || this.#waitingLength > WAITING_MAX) return
    this.#waitingLength += 'text' in message ? message.text.length : JSON.stringify(message).length
    if (this.#waiting.push(message) === 1) setImmediate(() => void this.flush())
  }

  /** Sends a message through the pool, which needs no `connect`. */
  async announce(message: PeerMessage): Promise<void> {
    await this.#connections.query(NOTIFY, [this.#channel, this.#partsOf([message])], VOLATILE)
  }

  listen(listener: (message: PeerMessage) => void): void {
    this.#listeners.push(listener)
  }

  roundTrip(): Promise<void> {
    return sleep(ROUND_TRIP_MS)
  }

  close(): void {
    this.#isClosed = true
    void this.#client?.end()
  }

  /** Starts listening, and tests whether notifications arrive. */
  async connect(): Promise<void> {
    const client = await this.#connections.connect(this.#directUrl)
    client.on('error', (error) => this.#lost(client, error))
    client.on('notification', ({ payload = '' }) => this.#received(payload))
    this.#parts = ''
    try {
      await this.#connections.run(client, `LISTEN ${client.escapeIdentifier(this.#channel)}`, [], VOLATILE)
      await this.#greet()
    } catch (error) {
      void client.end()
      throw error
    }
    if (this.#isClosed) void client.end()
    else this.#client = client
  }

  /**
   * Sends `hello` from another connection, while the listening one is idle. During a statement of
   * its own, it could get notifications even through a pooler.
   */
  async #greet(): Promise<void> {
    const echo = new Promise<boolean>((resolve) => {
      this.#onecho = () => resolve(true)
    })
    await this.announce({ type: 'hello' })
    if (await within(ECHO_WITHIN, echo).catch(swallow(false))) return
    if (!this.#isDeaf) this.#notice(DEAF)
    this.#isDeaf = true
  }

  #lost(client: Client, error: unknown): void {
    if (this.#client !== client) return
    this.#client = null
    void client.end()
    if (!this.#isClosed) this.#notice(`Signals do not reach the other processes now: ${explain(error)}`)
  }

  /**
   * Sends the waiting messages, or reconnects if the connection is broken. Without messages it
   * still runs the statement, which tests the connection.
   */
  async flush(): Promise<void> {
    if (this.#isBusy || this.#isClosed) return
    this.#isBusy = true
    const client = this.#client
    try {
      if (client === null) {
        await this.connect()
        // Reports of what the others have stored may have been missed.
        if (this.hasSeenOthers) this.#deliver({ type: 'recount' })
        this.#notice('Signals reach the other processes again.')
      } else {
        do await this.#connections.run(client, NOTIFY, [this.#channel, this.#takeParts()], VOLATILE)
        while (this.#waiting.length > 0)
      }
    } catch (error) {
      if (client !== null) this.#lost(client, error)
    }
    this.#isBusy = false
  }

  #takeParts(): string[] {
    this.#waitingLength = 0
    return this.#waiting.length === 0 ? [] : this.#partsOf(this.#waiting.splice(0))
  }

  #partsOf(messages: readonly PeerMessage[]): string[] {
    const text = Buffer.from(JSON.stringify(messages)).toString('base64')
    const count = Math.ceil(text.length / PART_LENGTH)
    return Array.from(
      { length: count },
      (_, i) => `${this.#self} ${count - 1 - i} ${text.slice(i * PART_LENGTH, (i + 1) * PART_LENGTH)}`,
    )
  }

  #received(payload: string): void {
    const [sender, left, part = ''] = payload.split(' ')
    if (sender === this.#self) {
      if (this.#isDeaf) this.#notice('NOTIFY arrives now.')
      this.#isDeaf = false
      return this.#onecho()
    }
    this.#parts += part
    if (left !== '0') return
    const text = Buffer.from(this.#parts, 'base64').toString()
    this.#parts = ''
    for (const message of parse(text)) {
      // `recount` comes from a command, which serves no pages.
      if (message.type !== 'recount') this.hasSeenOthers = true
      if (message.type === 'hello') this.announce({ type: 'here' }).catch(swallow())
      this.#deliver(message)
    }
  }

  #deliver(message: PeerMessage): void {
    for (const listener of this.#listeners) listener(message)
  }
}

function parse(text: string): readonly PeerMessage[] {
  try {
    const messages: unknown = JSON.parse(text)
    return Array.isArray(messages) ? messages.filter((one) => typeof one?.type === 'string') : []
  } catch {
    // Ignore malformed payloads: any user of the database may notify a channel.
    return []
  }
}
