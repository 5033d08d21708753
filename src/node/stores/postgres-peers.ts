import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from 'pg'
import type { PeerMessage, Peers } from '../../server/peers.ts'
import { dialFailure } from '../net/address.ts'

/** PostgreSQL limits the payload of a notification to 8000 bytes. */
const PART_LENGTH = 7900
/** New messages are dropped while more than this many characters are queued for the database. */
const WAITING_MAX = 8 * 1024 * 1024
/** The time within which another process usually replies to a broadcast, in milliseconds. */
const ROUND_TRIP_MS = 100
/** How often, in milliseconds, an idle connection is tested and a broken one is replaced. */
const CHECK_EVERY = 1000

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
  readonly #newClient: () => Client
  readonly #channel: string
  readonly #notice: (message: string) => void
  readonly #self = randomBytes(8).toString('hex')
  readonly #listeners: ((message: PeerMessage) => void)[] = []
  /** Null while the connection is broken. */
  #client: Client | null = null
  #waiting: PeerMessage[] = []
  #waitingLength = 0
  #isBusy = false
  #isClosed = false
  /** The parts received so far of a batch that is still incomplete. */
  #parts = ''
  #timer: NodeJS.Timeout | undefined

  private constructor(newClient: () => Client, channel: string, notice: (message: string) => void) {
    this.#newClient = newClient
    this.#channel = channel
    this.#notice = notice
  }

  /** Connects and starts listening. `channel` must be a valid SQL identifier. */
  static async open(
    newClient: () => Client,
    channel: string,
    notice: (message: string) => void,
  ): Promise<PostgresPeers> {
    const peers = new PostgresPeers(newClient, channel, notice)
    await peers.#connect()
    peers.#timer = setInterval(() => void peers.#flush(), CHECK_EVERY).unref()
    return peers
  }

  get isConnected(): boolean {
    return this.#client !== null
  }

  send(message: PeerMessage): void {
    if (this.#client === null || this.#waitingLength > WAITING_MAX) return
    this.#waitingLength += 'text' in message ? message.text.length : JSON.stringify(message).length
    if (this.#waiting.push(message) === 1) setImmediate(() => void this.#flush())
  }

  listen(listener: (message: PeerMessage) => void): void {
    this.#listeners.push(listener)
  }

  roundTrip(): Promise<void> {
    return sleep(ROUND_TRIP_MS)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearInterval(this.#timer)
    await this.#client?.end()
  }

  async #connect(): Promise<void> {
    const client = this.#newClient()
    client.on('error', (error) => this.#lost(client, error))
    client.on('notification', ({ payload = '' }) => this.#received(payload))
    try {
      await client.connect()
      // Notifications need not be durable.
      await client.query(`SET synchronous_commit = off; LISTEN ${client.escapeIdentifier(this.#channel)}`)
    } catch (error) {
      await client.end()
      throw error
    }
    this.#parts = ''
    if (this.#isClosed) await client.end()
    else this.#client = client
  }

  #lost(client: Client, error: unknown): void {
    if (this.#client !== client) return
    this.#client = null
    void client.end()
    if (!this.#isClosed) this.#notice(`Signals do not reach the other processes now: ${dialFailure(error)}`)
  }

  /**
   * Sends the waiting messages, or reconnects if the connection is broken. Without messages it
   * still runs the statement, which tests the connection.
   */
  async #flush(): Promise<void> {
    if (this.#isBusy || this.#isClosed) return
    this.#isBusy = true
    const client = this.#client
    try {
      if (client === null) {
        await this.#connect()
        this.#notice('Signals reach the other processes again.')
      } else {
        do await client.query(NOTIFY, [this.#channel, this.#takeParts()])
        while (this.#waiting.length > 0)
      }
    } catch (error) {
      if (client !== null) this.#lost(client, error)
    }
    this.#isBusy = false
  }

  #takeParts(): string[] {
    if (this.#waiting.length === 0) return []
    const text = Buffer.from(JSON.stringify(this.#waiting)).toString('base64')
    this.#waiting = []
    this.#waitingLength = 0
    const count = Math.ceil(text.length / PART_LENGTH)
    return Array.from(
      { length: count },
      (_, i) => `${this.#self} ${count - 1 - i} ${text.slice(i * PART_LENGTH, (i + 1) * PART_LENGTH)}`,
    )
  }

  #received(payload: string): void {
    const [sender, left, part = ''] = payload.split(' ')
    if (sender === this.#self) return
    this.#parts += part
    if (left !== '0') return
    const text = Buffer.from(this.#parts, 'base64').toString()
    this.#parts = ''
    for (const message of parse(text)) for (const listener of this.#listeners) listener(message)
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
