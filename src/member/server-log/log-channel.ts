import { concat } from '../../base/bytes.ts'
import { Lifetime } from '../../base/lifetime.ts'
import { HEADER_BYTES, type LogStatus } from '../../base/server-log-protocol.ts'
import type { ServerSocket } from '../../signaling/server-connection.ts'

// This file belongs to the lazy chunk that is loaded if a signaling server keeps logs.

/**
 * Why a request has failed: one of the server's refusals (see `Refusal`), or `closed` if the
 * connection is over.
 */
export class NotKept extends Error {
  override readonly name = 'NotKept'
  readonly reason: string

  constructor(reason: string) {
    super(`the server took no record: ${reason}`)
    this.reason = reason
  }
}

/** How a connection is doing. The connection writes this, and its owner reads it. */
export interface LogActivity {
  /** Since when the page has waited for an answer without hearing anything. Null: it does not wait. */
  waitsSince: number | null
  /** The bytes that have been downloaded, and the most that are needed. Null: no download runs. */
  download: { bytes: number; readonly total: number } | null
}

type AnswerType = 'kept' | 'read' | 'stored' | 'holds' | 'upload'

export interface Answer {
  /** The blocks that came before it, each with its number in eight bytes. */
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

/** The page's side of a connection to a server log. It matches answers to requests. */
export class LogChannel {
  readonly #socket: ServerSocket
  readonly #now: () => number
  readonly #activity: LogActivity
  /** The server answers the requests of each type in order. */
  readonly #waiting = new Map<unknown, Waiting[]>()
  #unanswered = 0
  #blocks: Uint8Array[] = []
  #failure: NotKept | null = null
  /** What the last answer has reported. */
  status: LogStatus = {}
  /** The shortest time that an answer has taken, in milliseconds. */
  roundTrip: number = Number.POSITIVE_INFINITY
  /** Ends with NotKept when the connection is over. */
  readonly life: Lifetime = new Lifetime()

  /** `over` closes the connection when it aborts. */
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

  /** Names the log, and resolves with the server's first answer. Rejects with NotKept. */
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

  /** Sends a request, and resolves with its answer. Rejects with NotKept. */
  ask<Fields = unknown>(type: AnswerType, kind: number, number: number, content: Uint8Array): Promise<Answer & Fields> {
    this.send(kind, number, content)
    return this.#answer(type)
  }

  send(kind: number, number: number, content: Uint8Array): void {
    const head = new Uint8Array(HEADER_BYTES)
    head[0] = kind
    new DataView(head.buffer).setBigUint64(1, BigInt(number))
    // A socket that is closing would only complain, and its close event rejects the request.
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
    // The request may fail while its caller still awaits an earlier one.
    answer.catch(() => undefined)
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
    // The caller closes the connection, because this has no type.
    return {}
  }
}
