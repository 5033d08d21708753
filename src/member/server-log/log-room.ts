// Finds out the quota of the server logs, and whether the tree has room for data that could also be
// stored as files. Only the leader's page is connected to a log, so the others ask the servers.
import { swallow } from '../../base/debug.ts'
import { ASSUMED_QUOTA, TREE_SHARE } from '../../base/server-logs.ts'
import type { ServerLogReplica } from '../../replica/server-log/server-log-sync.ts'
import type { SealedLog } from './sealed-log.ts'

/** How long a server's answer is used, and how long it may take, in milliseconds. */
const ASK_EVERY_MS = 60_000
const ANSWER_MS = 5000

type Limits = Pick<SealedLog['summary'], 'quota' | 'room'>

interface LogRoomParts {
  /** Returns the URLs of the connected servers that store logs. */
  readonly urls: () => readonly string[]
  readonly open: (url: string, over: AbortSignal) => Promise<Pick<SealedLog, 'summary' | 'close'>>
  readonly replica: Pick<ServerLogReplica, 'setQuota' | 'fullnessUnder'>
  readonly now: () => number
}

export class LogRoom {
  readonly #parts: LogRoomParts
  /** The latest answer of each server. It stays while a server is away. */
  readonly #limits = new Map<string, Limits>()
  /** The latest question to each server. `ended` never rejects. */
  readonly #questions = new Map<string, { readonly at: number; readonly ended: Promise<void> }>()

  constructor(parts: LogRoomParts) {
    this.#parts = parts
  }

  /**
   * Notes a server's limits. The replica gets the smallest `quota`, and not the `room` that other
   * ensembles leave at the moment, because its dispatcher deletes failed tasks to stay below that.
   */
  heard(url: string, { quota, room }: Limits): void {
    this.#limits.set(url, { quota, room })
    const quotas = [...this.#limits.values()].map((limits) => limits.quota)
    // The call fails only if the replica's worker has ended.
    this.#parts.replica.setQuota(Math.min(...quotas)).catch(swallow())
  }

  /**
   * Resolves with true if the tree takes less than `TREE_SHARE` of the smallest quota and of its
   * own limit. It waits only for servers whose quota is unknown.
   */
  async hasRoom(): Promise<boolean> {
    const { urls, replica, now } = this.#parts
    for (const url of urls()) {
      if (now() < (this.#questions.get(url)?.at ?? Number.NEGATIVE_INFINITY) + ASK_EVERY_MS) continue
      // The replicator reports a server that fails.
      this.#questions.set(url, { at: now(), ended: this.#ask(url).catch(swallow()) })
    }
    for (const [url, { ended }] of this.#questions) if (!this.#limits.has(url)) await ended
    const servers = [...this.#questions.keys(), ...this.#limits.keys()]
    const quotas = servers.map((url) => this.#limits.get(url)?.room ?? ASSUMED_QUOTA)
    return (await replica.fullnessUnder(quotas.length > 0 ? Math.min(...quotas) : ASSUMED_QUOTA)) < TREE_SHARE
  }

  async #ask(url: string): Promise<void> {
    const log = await this.#parts.open(url, AbortSignal.timeout(ANSWER_MS))
    log.close()
    this.heard(url, log.summary)
  }
}
