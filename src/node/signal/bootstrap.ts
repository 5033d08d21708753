import { ElapsedTime } from '../../base/elapsed-time.ts'
import { type Confirmation, GRANT_TERMS, Grants, type GrantTerms, type Verdict } from './grants.ts'
import { EnsembleRegistry } from './registry.ts'

export interface BootstrapOptions {
  readonly founding?: Partial<GrantTerms>
  readonly data?: string
  readonly firstStart?: boolean
  readonly notice?: (message: string) => void
}

/** The answer after a failed write: the protocol has no reason of its own for that. */
const FULL: Verdict = { type: 'deny', reason: 'full', retryAfter: 5000 }

/**
 * Decides which page may found an ensemble. If the server has a directory, this records there which
 * topics have an ensemble.
 */
export class Bootstrap {
  readonly #grants: Grants
  readonly #notice: (message: string) => void
  readonly #elapsed = new ElapsedTime({ now: () => performance.now(), wall: () => Date.now() })
  #memory: EnsembleRegistry | null = null
  /**
   * A write to disk has failed. Further grants would be forgotten by a restart, so there are none.
   */
  #failed = false
  #completeTimer: NodeJS.Timeout | undefined
  /**
   * Resolves once the records are read. Rejects with StorageFailed if the directory cannot be
   * opened, or with Unsupported if there is no LevelDB for this platform. Attached signaling then
   * runs without a directory, but `SignalServer.start` fails.
   */
  readonly ready: Promise<void>
  #close: () => void = () => {}
  /** Resolves after `close`, once the directory is closed. */
  readonly closed: Promise<void>

  constructor({ founding, data, firstStart = false, notice = () => undefined }: BootstrapOptions) {
    const { youth, lease, keep, topicsMax } = founding ?? {}
    const terms = {
      youth: Number(youth ?? GRANT_TERMS.youth),
      lease: Number(lease ?? GRANT_TERMS.lease),
      keep: Number(keep ?? GRANT_TERMS.keep),
      topicsMax: Number(topicsMax ?? GRANT_TERMS.topicsMax),
    }
    this.#notice = notice
    this.#grants = new Grants(terms, this.#elapsed.now(), (topic) => {
      void this.#onDisk(this.#memory?.forget(topic))
    })
    if (firstStart) this.#grants.complete(this.#elapsed.now())
    this.ready = data === undefined ? Promise.resolve() : this.#open(data, firstStart)
    const ended = new Promise<void>((resolve) => {
      this.#close = resolve
    })
    this.closed = Promise.allSettled([this.ready, ended]).then(async () => {
      clearTimeout(this.#completeTimer)
      // The pause may be over although the timer has not fired yet.
      if (this.pause === 0) await this.#onDisk(this.#memory?.complete())
      await this.#memory?.close()
    })
  }

  /** Milliseconds until the first page may found an ensemble. */
  get pause(): number {
    return this.#grants.youthLeft(this.#elapsed.now())
  }

  /** Answers a page that asks whether it may found the topic's ensemble. */
  async found(topic: string, claim: string): Promise<Verdict> {
    await this.ready.catch(() => undefined)
    return this.#failed ? FULL : this.#grants.found(topic, claim, this.#elapsed.now())
  }

  /**
   * Records that the topic has an ensemble. If the server has a directory, it confirms a founder's
   * claim only when the record is on disk. The report of a member (`claim` is null) is confirmed
   * even if the write fails.
   */
  async founded(topic: string, ensemble: string, claim: string | null): Promise<Confirmation> {
    await this.ready.catch(() => undefined)
    const answer = this.#grants.founded(topic, ensemble, claim, this.#elapsed.now())
    if (answer.type === 'confirmed') await this.#onDisk(this.#memory?.remember(topic, ensemble))
    return this.#failed && claim !== null ? { type: 'refused', ensemble: null } : answer
  }

  close(): void {
    this.#close()
  }

  async #open(data: string, firstStart: boolean): Promise<void> {
    const memory = await EnsembleRegistry.open(data)
    this.#memory = memory
    const now = this.#elapsed.now()
    const newest = [...memory.known.values()].reduce((latest, one) => Math.max(latest, one.heard), 0)
    // If the clock was set back, the newest report seems to be in the future.
    const last = Math.min(Date.now(), newest)
    for (const [topic, { ensemble, heard }] of [...memory.known])
      this.#grants.recall(topic, ensemble, Math.max(0, last - heard), now)
    if (memory.whole || firstStart) {
      this.#grants.complete(now)
      return this.#onDisk(memory.complete())
    }
    // After this pause the members have had time to report what exists, so the records are complete
    // and the next start needs no pause.
    this.#completeTimer = setTimeout(() => void this.#onDisk(memory.complete()), this.pause)
    this.#completeTimer.unref()
  }

  /** Waits for a write. If it fails, no page may found an ensemble from now on. */
  async #onDisk(written: Promise<void> | undefined): Promise<void> {
    try {
      await written
    } catch (error) {
      if (!this.#failed) this.#notice(`StorageFailed: ${String(error)}; no page may found an ensemble now`)
      this.#failed = true
    }
  }
}
