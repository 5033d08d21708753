import { concat, fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { Lifetime } from '../../base/lifetime.ts'
import { LIMITS } from '../../base/limits.ts'
import type { ServerLogRecord } from '../../replica/server-log/records.ts'
import type { ServerSocket } from '../../signaling/server-connection.ts'

// Loaded only if a signaling server keeps logs.

export interface SealedLogParts {
  /** A new connection to a server that keeps logs. */
  readonly socket: ServerSocket
  /** See SecretKeys.log. */
  readonly key: CryptoKey
  /** The ensemble's topic at the server. */
  readonly topic: string
  /** See bootstrapMark. Null: the ensemble of this topic that was written last. */
  readonly ensemble: string | null
  /**
   * Eight bytes by which the server tells this browser from others. Left out: it learns nothing of
   * it, and `others` stays false.
   */
  readonly browser?: Uint8Array | undefined
  /** Closes the log when it aborts. */
  readonly over: AbortSignal
}

/**
 * Why the server took no record: another page has written meanwhile (`moved`) or votes with the log
 * now (`held`), a limit is reached (`full`), its disk fails (`failed`); or the connection is over
 * (`closed`).
 */
export class NotKept extends Error {
  override readonly name = 'NotKept'
  readonly reason: string

  constructor(reason: string) {
    super(`the server took no record: ${reason}`)
    this.reason = reason
  }
}

/** What the server says of the log. */
interface Kept {
  /** Null: nothing is kept of this topic. */
  readonly ensemble: string | null
  readonly first: number
  readonly next: number
  /** The size of the snapshot, and of all together. */
  readonly snapshot: number
  readonly bytes: number
}

interface OpenedBlock {
  /** The block as the server stores it. */
  readonly block: Uint8Array
  readonly flags: number
  /** The end of the record, in its last block. */
  readonly end: string
  readonly content: Uint8Array
}

/** The requests of src/node/server-log/connection.ts. */
const READ = 0
const APPEND = 1
const HOLD = 16
const SNAPSHOT = { part: 2, begins: 4, ends: 8 } as const

/** The first byte of a block's content. */
const RECORD = { begins: 1, ends: 2, snapshot: 4 } as const
const TAG_BYTES = 16
const NONCE_BYTES = 12
/** So much of a record is in one block. */
const PART_BYTES = LIMITS.frameBytesMax
/** One answer of the server has this many full blocks. */
const BLOCKS_PER_READ = 64
/**
 * Blocks that may be on their way. Fewer while the page votes: each answer tells the leader that it
 * still leads, and a slow network must not hold that up.
 */
const WINDOW = 64
const WINDOW_OF_VOTER = 4
const OPEN = 1

/**
 * An ensemble's log at one server, which can neither read nor change it. Records are cut into
 * blocks, sealed with AES-256-GCM and a random nonce each. A block begins with the last bytes of
 * the one before, and its seal covers those and its number. So the server cannot leave out, repeat
 * or exchange a block in the middle, and takes only what follows the last one. It can only say that
 * the log ended earlier.
 */
export class SealedLog {
  readonly #parts: SealedLogParts
  #kept: Kept = { ensemble: null, first: 0, next: 0, snapshot: 0, bytes: 0 }
  /** The end of the last block. */
  #tag: Uint8Array = new Uint8Array(TAG_BYTES)
  /** The end of the last whole record. Null: the log has none, or it is not known yet. */
  #end: string | null = null
  #full: unknown
  /** Has another browser used the log? Known as soon as it is open. */
  others = false
  /** What has come and was not awaited yet. */
  readonly #messages: unknown[] = []
  /** Calls that wait for a confirmation. The server gives those of one type in order. */
  readonly #waiting = new Map<unknown, ((message: unknown) => void)[]>([
    ['stored', []],
    ['holds', []],
  ])
  /** Ends when all that was to be sent so far has left. */
  #sent: Promise<unknown> = Promise.resolve()
  #arrived: () => void = () => undefined
  /** Ends with NotKept when the connection is over. */
  readonly life = new Lifetime()

  private constructor(parts: SealedLogParts) {
    this.#parts = parts
    const { socket, topic, ensemble, over } = parts
    socket.binaryType = 'arraybuffer'
    const ask = (): void => socket.send(JSON.stringify({ type: 'keep', topic, ensemble }))
    if (socket.readyState === OPEN) ask()
    else socket.onopen = ask
    socket.onmessage = ({ data }: { readonly data: unknown }) => {
      const message = typeof data === 'string' ? JSON.parse(data) : new Uint8Array(data as ArrayBuffer)
      const type = typeOf(message)
      const confirmed = this.#waiting.get(type)?.shift()
      if (confirmed !== undefined) return confirmed(message)
      this.#messages.push(message)
      this.#arrived()
      if (type === 'refused') this.#confirmAll(message)
    }
    socket.onclose = () => this.#ended()
    if (over.aborted) this.close()
    over.addEventListener('abort', () => this.close(), { once: true })
  }

  /** Rejects with NotKept, also if the last block was not sealed with this key. */
  static async open(parts: SealedLogParts): Promise<SealedLog> {
    const log = new SealedLog(parts)
    try {
      log.#kept = (await log.#answer('kept')) as Kept & object
      const { ensemble, next } = log.#kept
      if (ensemble === null || (next === 0 && parts.browser === undefined)) return log
      // The server learns here which browser this is, also if there is no block yet.
      for (const { block, flags, end } of await log.#blocks(Math.max(0, next - 1))) {
        log.#tag = block.subarray(-TAG_BYTES)
        log.#end = (flags & RECORD.ends) === 0 ? null : end
      }
      return log
    } catch (error) {
      log.close()
      throw error
    }
  }

  /** Is nothing kept, not even a part? */
  get empty(): boolean {
    return this.#kept.next === 0
  }

  /** What follows the snapshot is longer than that, so a new one is worth its cost. */
  get long(): boolean {
    const { snapshot, bytes } = this.#kept
    return bytes - snapshot > Math.max(LONG_BYTES, 2 * snapshot)
  }

  /**
   * Is the log `long`, or is the server almost `full`? Then it takes only a little more. Null:
   * neither.
   */
  get room(): 'long' | 'full' | null {
    const { snapshot, bytes } = this.#kept
    // A new snapshot helps only if that is the smaller part.
    if (this.long || (this.#full === 'one' && bytes > 2 * snapshot)) return 'long'
    return this.#full === undefined ? null : 'full'
  }

  /**
   * Returns the end of the last whole record, or null if there is none. If a page died in the middle
   * of a record, this reads backwards through its blocks. Rejects with NotKept.
   */
  async wholeEnd(): Promise<string | null> {
    const { first, next } = this.#kept
    for (let until = next; this.#end === null && until > first; until -= BLOCKS_PER_READ) {
      let found: string | null = null
      for await (const { flags, end } of this.#range(Math.max(first, until - BLOCKS_PER_READ), until))
        if ((flags & RECORD.ends) !== 0) found = end
      this.#end = found
    }
    return this.#end
  }

  /**
   * From now on only this page writes the log. Resolves as soon as the server confirms that, and
   * that no other page has written since this one knew the log's end. Rejects with NotKept; then
   * the log is closed. To be repeated at least every two seconds, unless something is written.
   */
  async hold(): Promise<void> {
    const holds = this.#inTurn(async () => {
      this.#send(HOLD, this.#kept.next, this.#tag)
      return [this.#confirmation('holds')]
    })
    for (const one of await holds) await one
  }

  /**
   * Resolves when the server has it on its disk. Rejects with NotKept; then the log is closed.
   * `heard`: see ReplicaService.witnessHeard. Called for each part that the server has. The next
   * record may be given before this one is stored.
   */
  async append(
    { snapshot, end, content }: ServerLogRecord,
    heard: ((asked: number) => Promise<number>) | null = null,
  ): Promise<void> {
    const whole = concat(content)
    const isLong = whole.length > PART_BYTES
    const window = heard === null ? WINDOW : WINDOW_OF_VOTER
    const asked: number[] = []
    let latest = 0
    const stored = async (answer: Promise<unknown>): Promise<void> => {
      await answer
      if (heard !== null && isLong) latest = await heard(asked.shift() ?? 0)
    }
    const answers = await this.#inTurn(async () => {
      const left: Promise<unknown>[] = []
      if (heard !== null && isLong) latest = await heard(0)
      const before = this.#kept.bytes
      for (let at = 0, isLast = false; !isLast; at += PART_BYTES) {
        isLast = at + PART_BYTES >= whole.length
        const flags = (at === 0 ? RECORD.begins : 0) | (isLast ? RECORD.ends : 0) | (snapshot ? RECORD.snapshot : 0)
        const text = isLast ? utf8(end) : new Uint8Array(0)
        const head = Uint8Array.of(flags, text.length >> 8, text.length & 255)
        const { next, bytes } = this.#kept
        const block = await this.#seal(next, concat([head, text, whole.subarray(at, at + PART_BYTES)]))
        const kind = snapshot
          ? APPEND | SNAPSHOT.part | (at === 0 ? SNAPSHOT.begins : 0) | (isLast ? SNAPSHOT.ends : 0)
          : APPEND
        this.#send(kind, next, block)
        this.#kept = { ...this.#kept, next: next + 1, bytes: bytes + block.length }
        asked.push(latest)
        left.push(this.#confirmation('stored'))
        if (left.length > window) await stored(left.shift() as Promise<unknown>)
      }
      this.#end = end
      const grown = this.#kept.bytes - before
      if (snapshot) this.#kept = { ...this.#kept, snapshot: grown, bytes: grown }
      return left
    })
    for (const answer of answers) await stored(answer)
  }

  /**
   * All whole records, beginning with a snapshot, as far as they were sealed with this key. Rejects
   * with NotKept.
   */
  async read(): Promise<readonly ServerLogRecord[]> {
    const records: ServerLogRecord[] = []
    let parts: Uint8Array[] = []
    for await (const { flags, end, content } of this.#range(this.#kept.first, this.#kept.next)) {
      // The page that wrote the record before may have closed before it was whole.
      if ((flags & RECORD.begins) !== 0) parts = []
      parts.push(content)
      if ((flags & RECORD.ends) === 0) continue
      records.push({ snapshot: (flags & RECORD.snapshot) !== 0, end, content: [concat(parts)] })
      parts = []
    }
    return records
  }

  /** All that waits for the server rejects at once: one that is gone would never answer. */
  close(): void {
    this.#parts.socket.close()
    this.#ended()
  }

  #ended(): void {
    this.life.end(new NotKept('closed'))
    this.#arrived()
    this.#confirmAll(CLOSED)
  }

  /** Yields the blocks from `from` to just before `until`, as far as the server has them. */
  async *#range(from: number, until: number): AsyncGenerator<OpenedBlock> {
    let before: Uint8Array | null = null
    for (let at = from; at < until; ) {
      const blocks: readonly OpenedBlock[] = await this.#blocks(at, before)
      const last = blocks.at(-1)
      if (last === undefined) return
      yield* blocks.slice(0, until - at)
      at += blocks.length
      before = last.block.subarray(-TAG_BYTES)
    }
  }

  /**
   * Fetches some blocks from this number on, and decrypts them. `after`: the tag that the first one
   * must follow, if it is known.
   */
  async #blocks(from: number, after: Uint8Array | null = null): Promise<readonly OpenedBlock[]> {
    this.#send(READ, from, this.#parts.browser ?? new Uint8Array(0))
    const blocks: OpenedBlock[] = []
    let before = after
    for (;;) {
      const message = await this.#message()
      if (!(message instanceof Uint8Array)) {
        this.#demand(message, 'read')
        return blocks
      }
      const number = from + blocks.length
      const block = message.subarray(8)
      const tag = block.subarray(0, TAG_BYTES)
      if (before !== null && toHex(before) !== toHex(tag)) throw new NotKept('a block that does not follow')
      before = block.subarray(-TAG_BYTES)
      const plain = await this.#open(number, block)
      const [flags = 0, high = 0, low = 0] = plain
      const contentAt = 3 + high * 256 + low
      blocks.push({ block, flags, end: fromUtf8(plain.subarray(3, contentAt)), content: plain.subarray(contentAt) })
    }
  }

  async #seal(number: number, plain: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer>> {
    const iv = crypto.getRandomValues(new Uint8Array(NONCE_BYTES))
    const terms = { name: 'AES-GCM', iv, additionalData: this.#bound(number, this.#tag) }
    const sealed = new Uint8Array(await crypto.subtle.encrypt(terms, this.#parts.key, plain))
    const block = concat([this.#tag, iv, sealed])
    this.#tag = block.subarray(-TAG_BYTES)
    return block
  }

  async #open(number: number, block: Uint8Array): Promise<Uint8Array> {
    const tag = block.subarray(0, TAG_BYTES)
    const iv = block.slice(TAG_BYTES, TAG_BYTES + NONCE_BYTES)
    const terms = { name: 'AES-GCM', iv, additionalData: this.#bound(number, tag) }
    const sealed = block.slice(TAG_BYTES + NONCE_BYTES)
    return new Uint8Array(
      await crypto.subtle.decrypt(terms, this.#parts.key, sealed).catch(() => {
        throw new NotKept('a block that was not sealed with this secret')
      }),
    )
  }

  #bound(number: number, tag: Uint8Array): Uint8Array<ArrayBuffer> {
    const { topic, ensemble } = this.#parts
    return concat([utf8(`tabkeeper log 1\n${topic}\n${ensemble ?? this.#kept.ensemble}\n${number}\n`), tag])
  }

  #send(kind: number, number: number, block: Uint8Array): void {
    const head = new Uint8Array(9)
    head[0] = kind
    new DataView(head.buffer).setBigUint64(1, BigInt(number))
    const { socket } = this.#parts
    // One that is closing would only complain. What waits for an answer ends when it is closed.
    if (socket.readyState === OPEN) socket.send(concat([head, block]))
  }

  /** Runs `send` when all that was given before has left, because each block names the last one. */
  #inTurn<T>(send: () => Promise<T>): Promise<T> {
    const sent = this.#sent.then(send)
    this.#sent = sent.catch(() => undefined)
    return sent
  }

  /** Waits for the next answer of this type to what was just sent. */
  #confirmation(type: 'stored' | 'holds'): Promise<void> {
    const confirmed = new Promise((resolve) => {
      if (this.life.isOver) resolve(CLOSED)
      else this.#waiting.get(type)?.push(resolve)
    }).then((message) => this.#demand(message, type))
    // It may fail while the caller awaits an earlier one.
    confirmed.catch(() => undefined)
    return confirmed
  }

  #confirmAll(message: unknown): void {
    for (const waiting of this.#waiting.values()) for (const confirmed of waiting.splice(0)) confirmed(message)
  }

  async #answer(type: string): Promise<unknown> {
    const message = await this.#message()
    this.#demand(message, type)
    return message
  }

  /** Throws NotKept if the server has not given this answer. */
  #demand(message: unknown, type: string): void {
    const { full, others, ...rest } = message as { readonly full?: unknown; readonly others?: unknown }
    if (typeOf(rest) !== type) throw refusal(message)
    this.#full = full
    this.others ||= others === true
  }

  async #message(): Promise<unknown> {
    while (this.#messages.length === 0) {
      if (this.life.isOver) throw new NotKept('closed')
      await new Promise<void>((resolve) => {
        this.#arrived = resolve
      })
    }
    return this.#messages.shift()
  }
}

/** Stands for the answers that do not come any more. */
const CLOSED = { type: 'refused', reason: 'closed' }

/** Less than this is never worth a new snapshot. */
const LONG_BYTES = 1024 * 1024

const typeOf = (message: unknown): unknown => (message as { readonly type?: unknown } | null)?.type

function refusal(message: unknown): NotKept {
  const reason = (message as { readonly reason?: unknown } | null)?.reason
  return new NotKept(typeof reason === 'string' ? reason.slice(0, 20) : 'an answer that does not fit')
}
