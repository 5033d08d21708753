import { join } from 'node:path'
import type { WebSocket } from 'ws'
import { dismiss } from '../net/admission.ts'
import type { LinkEnd } from '../signal/links.ts'
import { LogConnection, type LogSocket } from './connection.ts'
import { LogStore, type LogStoreLimits } from './log-store.ts'

export interface LogServiceOptions {
  readonly keep?: string
  readonly keepBytes?: number
  readonly keepBytesPerEnsemble?: number
  readonly keepDays?: number
  readonly firstStart?: boolean
  readonly notice?: (message: string) => void
}

const KEEP: LogStoreLimits = { perEnsemble: 256 * 1024 * 1024, inAll: 10 * 1024 ** 3 }
/** What one page may send or get, in bytes a second. */
const BYTES_PER_SECOND = 4 * 1024 * 1024
/** How often the server looks whether a new day has begun, in milliseconds. */
const LOOK_EVERY = 3_600_000

/** Where a server with this folder records which topics have an ensemble, unless told otherwise. */
export const registryFolder = (keep: string): string => join(keep, 'founded')

/** The part of a signaling server that keeps the sealed logs of ensembles. */
export class LogService {
  #logs: LogStore | null = null
  #closed: Promise<void> | null = null
  #timer: NodeJS.Timeout | undefined
  /** Rejects with StorageFailed or Unsupported. Then the server keeps nothing. */
  readonly ready: Promise<void>

  constructor(keep: string, options: LogServiceOptions) {
    const { keepBytes, keepBytesPerEnsemble, keepDays = null, firstStart = false, notice } = options
    const limits = { perEnsemble: keepBytesPerEnsemble ?? KEEP.perEnsemble, inAll: keepBytes ?? KEEP.inAll }
    const terms = { firstStart, notice: notice ?? (() => undefined) }
    this.ready = LogStore.open(join(keep, 'logs'), limits, terms).then((logs) => {
      this.#logs = logs
      const look = (): void => void logs.deleteUnvisited(keepDays).catch(() => undefined)
      look()
      this.#timer = setInterval(look, LOOK_EVERY).unref()
    })
    // The server reports it together with what else its start awaits.
    this.ready.catch(() => undefined)
  }

  /** Does the server keep logs now? */
  get works(): boolean {
    return this.#logs !== null
  }

  /** What is kept. */
  get kept(): { readonly ensembles: number; readonly bytes: number } {
    return { ensembles: this.#logs?.size ?? 0, bytes: this.#logs?.bytes ?? 0 }
  }

  /**
   * The connection reads and writes the log of this ensemble from now on. Null: the server keeps
   * nothing.
   */
  join(socket: WebSocket, topic: string, ensemble: string | null): LinkEnd | null {
    if (this.#logs === null) return null
    const ends: LogSocket = {
      send: (message) => socket.send(message),
      unsentBytes: () => socket.bufferedAmount,
      close: (reason) => dismiss(socket, 1000, reason),
      pause: () => socket.pause(),
      resume: () => socket.resume(),
    }
    const connection = new LogConnection(this.#logs, ends, BYTES_PER_SECOND, topic, ensemble)
    socket.on('close', () => connection.closed())
    return connection
  }

  /** Resolves when the folder is closed. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.ready.then(
      () => {
        clearInterval(this.#timer)
        return this.#logs?.close()
      },
      () => undefined,
    )
    return this.#closed
  }
}
