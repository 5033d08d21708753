import { concat } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { Lifetime } from '../../base/lifetime.ts'
import { HEADER_BYTES, type LogStatus } from '../../base/server-log-protocol.ts'
import type { ServerSocket } from '../../signaling/server-connection.ts'

// This file belongs to the lazy chunk that is loaded if a signaling server stores logs.

/**
 * A request to a server log, the copy of an ensemble's log at a signaling server, has failed.
 * `reason` is the signaling server's refusal (see `Refusal`), `closed` if the connection has ended,
 * or a problem that the page has found itself.
 */
export class NotKept extends Error {
  override readonly name = 'NotKept'
  readonly reason: string

  constructor(reason: string) {
    super(`the server took no record: ${reason}`)
    this.reason = reason
  }
}

/** The progress of a connection. The connection updates it, and its owner polls it. */
export interface LogActivity {
  /** Since when the server has been silent while a request is pending. Null if none is pending. */
  waitsSince: number | null
  /**
   * The bytes downloaded so far, and an upper bound of the total. Null if no download is running.
   */
  download: { bytes: number; readonly total: number } | null
}

/**
 * The `type` of the server's answer to each request: opening the log (`kept`), reading blocks
 * (`read`), appending a block (`stored`), taking the write lease (`holds`), and uploading a
 * snapshot (`upload`). A block is one numbered, encrypted piece of the log.
 */
type AnswerType = 'kept' | 'read' | 'stored' | 'holds' | 'upload'

export interface Answer {
  /** The blocks that preceded a `read` answer, each prefixed with its eight-byte number. */
  readonly blocks: readonly Uint8Array[]
  /** The time since the request, in milliseconds. */
  readonly took: number
}

interface Waiting {
  readonly since: number
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
}

const OPEN = 1

/**
 * The RPC client for a server log, the encrypted copy of an ensemble's log at a signaling server.
 * It sends binary requests over one WebSocket, and matches the JSON answers to them.
 */
export class LogChannel {
  readonly #socket: ServerSocket
  readonly #now: () => number
  readonly #activity: LogActivity
  /** The pending requests by answer type. The server answers those of each type in order. */
  readonly #waiting = new Map<unknown, Waiting[]>()
  #unanswered = 0
  #blocks: Uint8Array[] = []
  #failure: NotKept | null = null
  /** The log's status according to the latest answer. */
  status: LogStatus = {}
  /** The shortest time that an answer has taken, in milliseconds. */
  roundTrip: number = Number.POSITIVE_INFINITY
  /**
   * Ends when the connection closes. Waits that are wrapped in `life.within` then reject with
   * NotKept.
   */
  readonly life: Lifetime = new Lifetime()

  /** Aborting `over` closes the connection. */
  constructor(socket: ServerSocket, over: AbortSignal, now: () => number, activity: LogActivity) {
    this.#socket = socket
    this.#now = now
    this.#activity = activity
    socket.binaryType = 'arraybuffer'
    socket.onmessage = ({ data }: { readonly data: unknown }) => this.#received(data)
    socket.onclose = () => this.close()
    if (over.aborted) this.close()
    over.addEventListener('abort', () => this.close(), { once: true })
  }

  /**
   * Selects the log to use, and resolves with the server's first answer. Rejects with NotKept.
   * `topic` is derived from the secret, and `ensemble` is a hash of the ensemble's id, or null for
   * the topic's latest log. After a change of the secret, `next` is the id of the successor log.
   */
  async open<Fields>(topic: string, ensemble: string | null, next?: string): Promise<Answer & Fields> {
    this.#activity.waitsSince = this.#now()
    if (this.#socket.readyState !== OPEN)
      await this.life.within(
        new Promise((resolve) => {
          this.#socket.onopen = resolve
        }),
      )
    this.#activity.waitsSince = null
    this.#socket.send(JSON.stringify({ type: 'keep', topic, ensemble, next }))
    return this.#answer('kept')
  }

  /**
   * Sends a request, and resolves with its answer. Rejects with NotKept. `type` is the expected
   * answer, `kind` the request's opcode, and `number` the block that it refers to.
   */
  ask<Fields = unknown>(type: AnswerType, kind: number, number: number, content: Uint8Array): Promise<Answer & Fields> {
    this.send(kind, number, content)
    return this.#answer(type)
  }

  send(kind: number, number: number, content: Uint8Array): void {
    const head = new Uint8Array(HEADER_BYTES)
    head[0] = kind
    new DataView(head.buffer).setBigUint64(1, BigInt(number))
    // Sending on a closing socket would only log an error. Its close event rejects the request.
    if (this.#socket.readyState === OPEN) this.#socket.send(concat([head, content]))
  }

  /** Rejects all requests immediately, because a server that is gone would never answer. */
  close(reason = 'closed'): void {
    if (this.#failure !== null) return
    this.#failure = new NotKept(reason)
    this.#activity.waitsSince = null
    this.#socket.close()
    this.life.end(this.#failure)
    for (const waiting of this.#waiting.values()) for (const { reject } of waiting.splice(0)) reject(this.#failure)
  }

  #answer<Fields>(type: AnswerType): Promise<Answer & Fields> {
    const answer = new Promise<Answer>((resolve, reject) => {
      if (this.#failure !== null) return reject(this.#failure)
      const waiting = this.#waiting.get(type) ?? []
      this.#waiting.set(type, waiting)
      waiting.push({ since: this.#now(), resolve, reject })
      this.#unanswered += 1
      this.#activity.waitsSince ??= this.#now()
    })
    // Avoid an unhandled rejection: this request may fail while its caller still awaits an earlier
    // one.
    answer.catch(swallow())
    return answer as Promise<Answer & Fields>
  }

  #received(data: unknown): void {
    if (this.#failure !== null) return
    const activity = this.#activity
    if (typeof data === 'string') this.#answered(data)
    else {
      const block = new Uint8Array(data as ArrayBuffer)
      this.#blocks.push(block)
      if (activity.download !== null) activity.download.bytes += block.length
    }
    activity.waitsSince = this.#unanswered > 0 && this.#failure === null ? this.#now() : null
  }

  #answered(text: string): void {
    const message = parse(text)
    const waiting = this.#waiting.get(message.type)?.shift()
    // No request awaits this type, so the message is a refusal or is invalid.
    if (waiting === undefined)
      return this.close(
        typeof message.reason === 'string' ? message.reason.slice(0, 20) : 'an answer that does not fit',
      )
    const took = this.#now() - waiting.since
    this.roundTrip = Math.min(this.roundTrip, took)
    this.status = message
    this.#unanswered -= 1
    waiting.resolve({ ...message, took, blocks: message.type === 'read' ? this.#blocks.splice(0) : [] })
  }
}

function parse(text: string): LogStatus & { readonly type?: unknown; readonly reason?: unknown } {
  try {
    return JSON.parse(text) ?? {}
  } catch {
    // The empty result has no type, so the caller closes the connection.
    return {}
  }
}
