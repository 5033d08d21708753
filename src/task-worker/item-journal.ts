import { swallow } from '../base/debug.ts'
import type { Clock } from '../client/clock.ts'
import { RunEndedError } from '../task-model/task-error.ts'
import { fromJsonPart } from '../task-model/values/value.ts'
import { checkpointPart, progressPart } from './reported-values.ts'
import type { CallContext } from './runners/executor.ts'

/** What a long item passes to `progress` or `saveCheckpoint` of its batch's context. */
export interface ItemReport {
  /** The item's index within the job. */
  readonly index: number
  readonly value: unknown
}

/**
 * The progress and the checkpoint of one item in a batch. They stay in memory while the item is
 * short, so that it costs no write. Once it is *long*, its latest values and all later ones go to
 * the batch's context.
 */
export class ItemJournal {
  readonly #batch: CallContext
  readonly #index: number
  readonly #clock: Clock
  readonly #longAt: number
  #state: 'short' | 'long' | 'ended' = 'short'
  #progress: { readonly part: unknown } | undefined
  #checkpoint: { readonly part: unknown } | undefined
  #stopTimer: (() => void) | undefined

  /** The item is long from the time `longAt` on, which may be Infinity. */
  constructor(batch: CallContext, index: number, clock: Clock, longAt: number) {
    this.#batch = batch
    this.#index = index
    this.#clock = clock
    this.#longAt = longAt
  }

  /** A copy of the latest checkpoint. */
  get checkpoint(): unknown {
    return fromJsonPart(this.#checkpoint?.part)
  }

  progress(value: unknown): void {
    const progress = progressPart(value)
    if (progress === null || this.#state === 'ended') return
    this.#progress = progress
    if (this.#state === 'long') this.#sendProgress()
    else if (this.#isDue()) this.#becomeLong().catch(swallow())
  }

  save(state: unknown): Promise<void> {
    const saved = this.#save(state)
    // A handler that does not await the promise must not cause an unhandled rejection.
    saved.catch(swallow())
    return saved
  }

  end(): void {
    this.#state = 'ended'
    this.#stopTimer?.()
  }

  async #save(state: unknown): Promise<void> {
    if (this.#state === 'ended') throw new RunEndedError('LeaseLost', 'this attempt has ended')
    this.#checkpoint = { part: checkpointPart(state) }
    if (this.#state === 'long') await this.#sendCheckpoint()
    else if (this.#isDue()) await this.#becomeLong()
  }

  /**
   * Each call reads the clock, because a handler that blocks its thread keeps the timer from
   * firing.
   */
  #isDue(): boolean {
    const left = this.#longAt - this.#clock.now()
    if (left <= 0) return true
    // If the write fails because the run has lost its lease, the handler's signal reports that.
    if (Number.isFinite(left)) this.#stopTimer ??= this.#clock.after(left, () => this.#becomeLong().catch(swallow()))
    return false
  }

  async #becomeLong(): Promise<void> {
    this.#state = 'long'
    this.#stopTimer?.()
    if (this.#progress !== undefined) this.#sendProgress()
    if (this.#checkpoint !== undefined) await this.#sendCheckpoint()
  }

  #sendProgress(): void {
    this.#batch.progress({ index: this.#index, value: fromJsonPart(this.#progress?.part) } satisfies ItemReport)
  }

  #sendCheckpoint(): Promise<void> {
    return this.#batch.saveCheckpoint({ index: this.#index, value: this.checkpoint } satisfies ItemReport)
  }
}
