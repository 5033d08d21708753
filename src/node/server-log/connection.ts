import type { WebSocket } from 'ws'
import { toHex } from '../../base/bytes.ts'
import { dismiss } from '../net/admission.ts'
import { Throttle } from '../net/throttle.ts'
import type { LinkEnd } from '../signal/links.ts'
import type { LogStore, LogUser, Refused } from './log-store.ts'

/**
 * What a page sends: one of these numbers, the number of a block in eight bytes, and more.
 *
 * - READ: the fingerprint of its browser, or nothing.
 * - APPEND: the block. A part of a snapshot adds SNAPSHOT, and BEGINS or ENDS.
 * - HOLD: the end of the block before. The page votes with the log: it is the only one that writes
 *   it from now on, and learns whether it still is.
 */
const READ = 0
const APPEND = 1
const SNAPSHOT = 2
const BEGINS = 4
const ENDS = 8
const HOLD = 16
const HEADER_BYTES = 9
const BROWSER_BYTES = 8

/** What one answer to READ brings, in bytes. The page asks for more when it has that. */
const ANSWER_BYTES = 1024 * 1024
/**
 * A page asks for one answer at a time. A connection with more unsent bytes than this does not read
 * its answers, and is closed.
 */
const UNSENT_BYTES_MAX = 4 * ANSWER_BYTES
/** If more bytes than this wait for the disk, the connection is not read. */
const WAITING_BYTES_MAX = 1024 * 1024

/**
 * A page's connection to one ensemble's log. The server answers in texts: `kept` once, with what
 * there is; `stored` for each block; `read` after the blocks that were asked for; `holds`;
 * `refused`, and then it closes the connection. Blocks come as their number in eight bytes, and
 * their content. An answer tells with `full` that there is little room (see LogStore.shortage), and
 * with `others` that another browser has used the log.
 */
export class LogConnection implements LinkEnd, LogUser {
  readonly #logs: LogStore
  readonly #socket: WebSocket
  readonly #throttle: Throttle
  /**
   * Null: the page was not told yet what there is; or nothing is kept of the topic, and the page
   * names no ensemble.
   */
  #id: string | null = null
  #waiting = 0
  /** The number of READ requests whose blocks are being fetched from the disk. */
  #reading = 0
  #refused = false
  browser: string | null = null

  /** `ensemble`: null for the one of this topic that was written last. */
  constructor(logs: LogStore, socket: WebSocket, bytesPerSecond: number, topic: string, ensemble: string | null) {
    this.#logs = logs
    this.#socket = socket
    this.#throttle = new Throttle(bytesPerSecond, socket)
    const begun = this.#begin(topic, ensemble).catch(() => this.#refuse('failed'))
    socket.on('close', () => {
      this.#throttle.stop()
      void begun.then(() => {
        if (this.#id !== null) logs.release(this.#id, this)
      })
    })
  }

  pass(data: Uint8Array): boolean {
    if (this.#id === null || data.length < HEADER_BYTES) return false
    if (this.#socket.bufferedAmount + this.#reading * ANSWER_BYTES > UNSENT_BYTES_MAX) return false
    const number = Number(new DataView(data.buffer, data.byteOffset).getBigUint64(1))
    const kind = data[0] as number
    if (!Number.isSafeInteger(number)) return false
    this.#throttle.passed(data.length)
    const content = data.subarray(HEADER_BYTES)
    if (kind === READ) void this.#read(this.#id, number, content)
    else if (kind === HOLD) void this.#hold(this.#id, number, content)
    else if ((kind & APPEND) !== 0) void this.#append(this.#id, kind, number, content)
    else return false
    return true
  }

  async #begin(topic: string, named: string | null): Promise<void> {
    const id = named === null ? await this.#logs.newest(topic) : `${topic}/${named}`
    if (id !== null) await this.#logs.use(id, this)
    this.#id = id
    const ensemble = id?.slice(topic.length + 1) ?? null
    const { first = 0, next = 0, snapshot = 0, bytes = 0 } = (id === null ? null : this.#logs.get(id)) ?? {}
    this.#say({ type: 'kept', ensemble, first, next, snapshot, bytes })
  }

  async #append(id: string, kind: number, number: number, bytes: Uint8Array): Promise<void> {
    const snapshot = (kind & SNAPSHOT) === 0 ? null : { begins: (kind & BEGINS) !== 0, ends: (kind & ENDS) !== 0 }
    this.#waiting += bytes.length
    if (this.#waiting > WAITING_BYTES_MAX) this.#throttle.hold()
    const refused = await this.#logs.append(id, { number, bytes, snapshot }, this)
    this.#waiting -= bytes.length
    if (this.#waiting <= WAITING_BYTES_MAX / 2) this.#throttle.release()
    if (refused === null) this.#answer('stored', id, number + 1)
    else this.#refuse(refused)
  }

  async #hold(id: string, number: number, tag: Uint8Array): Promise<void> {
    const refused = await this.#logs.hold(id, number, tag, this)
    if (refused === null) this.#answer('holds', id, number)
    else this.#refuse(refused)
  }

  async #read(id: string, from: number, browser: Uint8Array): Promise<void> {
    if (browser.length === BROWSER_BYTES) this.browser = toHex(browser)
    let next = from
    this.#reading += 1
    try {
      for (const { number, bytes } of await this.#logs.read(id, from, ANSWER_BYTES)) {
        const message = new Uint8Array(8 + bytes.length)
        new DataView(message.buffer).setBigUint64(0, BigInt(number))
        message.set(bytes, 8)
        this.#socket.send(message, { binary: true })
        this.#throttle.passed(message.length)
        next = number + 1
      }
      this.#answer('read', id, next)
    } catch {
      this.#refuse('failed')
    }
    this.#reading -= 1
  }

  #answer(type: 'stored' | 'holds' | 'read', id: string, next: number): void {
    const full = this.#logs.shortage(id)
    const others = this.#logs.visited(id, this.browser)
    this.#say({ type, next, ...(full && { full }), ...(others && { others }) })
  }

  #say(message: object): void {
    this.#socket.send(JSON.stringify(message))
  }

  #refuse(reason: Refused): void {
    if (this.#refused) return
    this.#refused = true
    this.#say({ type: 'refused', reason })
    dismiss(this.#socket, 1000, reason)
  }
}
