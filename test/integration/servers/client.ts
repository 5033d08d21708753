import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type ClientOptions, WebSocket } from 'ws'
import { APPEND, FLAGS, HOLD, READ, TAG_BYTES, UPLOAD, UPLOAD_BLOCK } from '../../../src/base/server-log-protocol.ts'

/** A message of the server: JSON, a `block`, or `closed`. */
export type Message = { readonly type: string; readonly bytes?: unknown; readonly [field: string]: unknown }

export const hex = (): string => randomBytes(16).toString('hex')
export const SNAPSHOT: number = APPEND | FLAGS.snapshot | FLAGS.begins | FLAGS.ends

/** A connection that speaks the server's protocol, as a page does. */
export class Client {
  readonly socket: WebSocket
  readonly #came: Message[] = []
  #wake = (): void => undefined
  /** The number of the next block, and the tag of the last one. */
  end = { next: 0, tag: Buffer.alloc(TAG_BYTES) as Buffer }

  private constructor(url: string, options: ClientOptions) {
    const came = (message: Message): void => {
      this.#came.push(message)
      this.#wake()
    }
    this.socket = new WebSocket(url, options)
    this.socket.on('message', (data, binary) =>
      came(binary ? { type: 'block', bytes: data } : JSON.parse(String(data))),
    )
    this.socket.on('close', (code, reason) => came({ type: 'closed', code, reason: String(reason) }))
    this.socket.on('error', () => undefined)
  }

  static async to(url: string, route: string | null, options: ClientOptions = {}): Promise<Client> {
    const client = new Client(route === null ? url : `${url}${url.includes('?') ? '&' : '?'}route=${route}`, options)
    await once(client.socket, 'open')
    return client
  }

  /** Opens the log of `topic`, whose ensemble has the same id. */
  static async log(url: string, route: string, topic = route): Promise<Client & { readonly kept: Message }> {
    const client = await Client.to(url, route)
    return Object.assign(client, { kept: await client.ask({ type: 'keep', topic, ensemble: topic }) })
  }

  async next(): Promise<Message> {
    while (this.#came.length === 0)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    return this.#came.shift() as Message
  }

  say(message: object): void {
    this.socket.send(JSON.stringify(message))
  }

  ask(message: object): Promise<Message> {
    this.say(message)
    return this.next()
  }

  /** Sends a block without waiting for its answer. */
  push(kind = APPEND, content: Buffer = randomBytes(100)): void {
    this.#request(kind, this.end.next, this.end.tag, content)
    this.end = { next: this.end.next + 1, tag: content.subarray(-TAG_BYTES) }
  }

  append(kind?: number, content?: Buffer): Promise<Message> {
    this.push(kind, content)
    return this.next()
  }

  /** Replaces all blocks by an uploaded snapshot of one block, while `record` is appended. */
  async upload(snapshot: Buffer, record: Buffer): Promise<Message> {
    const { next, tag } = this.end
    this.#request(UPLOAD, next, tag, randomBytes(8))
    await this.next()
    await this.append(APPEND, record)
    this.#request(UPLOAD_BLOCK, next - 1, tag, snapshot)
    return this.next()
  }

  hold(): Promise<Message> {
    this.#request(HOLD, this.end.next, this.end.tag)
    return this.next()
  }

  /** Reads the blocks from `from` to the log's end, without their numbers and first tags. */
  async read(from = 0): Promise<Buffer[]> {
    const blocks: Buffer[] = []
    for (let asked = -1; asked < blocks.length;) {
      asked = blocks.length
      this.#request(READ, from + asked)
      for (let message = await this.next(); message.type !== 'read'; message = await this.next()) {
        if (message.type !== 'block') throw new Error(JSON.stringify(message))
        blocks.push((message.bytes as Buffer).subarray(8 + TAG_BYTES))
      }
    }
    return blocks
  }

  async close(): Promise<void> {
    this.socket.close()
    if (this.socket.readyState !== WebSocket.CLOSED) await once(this.socket, 'close')
  }

  #request(kind: number, number: number, ...content: Buffer[]): void {
    const head = Buffer.alloc(9, kind)
    head.writeBigUInt64BE(BigInt(number), 1)
    this.socket.send(Buffer.concat([head, ...content]))
  }
}
