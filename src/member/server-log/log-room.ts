// Measures whether the server logs have room for data that could also be stored as files. Only the
// leader's page is connected to a log, so any page that needs the quota asks the servers for it.
import { swallow } from '../../base/debug.ts'
import { ASSUMED_QUOTA, TREE_SHARE } from '../../base/server-logs.ts'
import type { SealedLog } from './sealed-log.ts'

/** How long a server's answer is used, and how long it may take, in milliseconds. */
const ASK_EVERY_MS = 60_000
const ANSWER_MS = 5000

interface LogRoomParts {
  /** Returns the URLs of the connected servers that store logs. */
  readonly urls: () => readonly string[]
  readonly open: (url: string, over: AbortSignal) => Promise<Pick<SealedLog, 'summary' | 'close'>>
  readonly treeBytes: () => Promise<number>
  readonly now: () => number
}

export class LogRoom {
  readonly #parts: LogRoomParts
  /** The size of the largest snapshot that each server takes. It stays while a server is away. */
  readonly #answers = new Map<string, { readonly at: number; readonly bytes: Promise<number> }>()

  constructor(parts: LogRoomParts) {
    this.#parts = parts
  }

  /** Resolves with true if the tree takes less than `TREE_SHARE` of the smallest quota. */
  async hasRoom(): Promise<boolean> {
    const { urls, treeBytes, now } = this.#parts
    for (const url of urls()) {
      const known = this.#answers.get(url)
      if (known !== undefined && now() < known.at + ASK_EVERY_MS) continue
      // The replicator reports a server that fails.
      const bytes = this.#ask(url).catch(swallow(known?.bytes ?? ASSUMED_QUOTA))
      this.#answers.set(url, { at: now(), bytes })
    }
    const quotas = await Promise.all([...this.#answers.values()].map(({ bytes }) => bytes))
    return (await treeBytes()) < TREE_SHARE * (quotas.length > 0 ? Math.min(...quotas) : ASSUMED_QUOTA)
  }

  async #ask(url: string): Promise<number> {
    const log = await this.#parts.open(url, AbortSignal.timeout(ANSWER_MS))
    log.close()
    return log.summary.room
  }
}
