import type { Clock } from '../client/clock.ts'
import { after } from '../recipes/deadline.ts'
import { type RunEnd, RunEndedError } from '../task-model/task-error.ts'
import { ACTIVE, nextPhase, nextStatus, type Phase, type Status, type Step } from './run-state.ts'
import type { RunTimer } from './run-timer.ts'

const MESSAGES: Readonly<Record<RunEnd, string>> = {
  LeaseLost: 'this run has lost its lease',
  Cancelled: 'the task was cancelled or has ended otherwise',
  Timeout: 'the attempt took longer than its timeout',
  Closing: 'the worker closes, its storage restarts, or its page is hidden or frozen; the task is given back',
}

export const runEnded = (code: RunEnd): RunEndedError => new RunEndedError(code, MESSAGES[code])

/** After a timeout, a batch still stores its earlier results. `stored` resolves when that is over. */
export type TimeoutReason = RunEndedError & { readonly stored: Promise<void> }

/** Creates its signal and its error only on demand, because most runs use neither. */
class LazyAbortController {
  #controller: AbortController | undefined
  #reason: (() => RunEndedError) | undefined

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#reason) this.#controller.abort(this.#reason())
    }
    return this.#controller.signal
  }

  abort(reason: () => RunEndedError): void {
    if (this.#reason) return
    this.#reason = reason
    this.#controller?.abort(reason())
  }
}

/**
 * Holds the phase and the status of a run (run-state.ts), and performs the effects of their changes:
 * it releases the slot, cancels waits and aborts signals.
 */
export class RunLife {
  /** The run's timeout. It is set once the run has its slot, or knows that it gets none. */
  timer: RunTimer | undefined
  /** If this is set, `stop('Closing')` takes effect only when it has resolved. */
  beforeClosing: (() => Promise<void>) | undefined
  /** The run calls these last of all. */
  readonly cleanUps: (() => void)[] = []
  /** Resolves with the status's `outcomeCode` as soon as there is one. */
  readonly outcomeCode: Promise<RunEnd>
  #resolveOutcomeCode: (code: RunEnd) => void = () => {}
  readonly #clock: Clock
  readonly #patience: () => number
  readonly #handler = new LazyAbortController()
  readonly #storing = new LazyAbortController()
  #phase: Phase = 'preparing'
  #status: Status = ACTIVE
  #isHandling = false
  #cancelWait: (() => void) | undefined
  #releaseSlot: (() => void) | undefined
  #cancelGiveUp: (() => void) | undefined

  /** `patience` returns how many milliseconds the handler of a cancelled task has to end. */
  constructor(clock: Clock, patience: () => number) {
    this.#clock = clock
    this.#patience = patience
    this.outcomeCode = new Promise((resolve) => {
      this.#resolveOutcomeCode = resolve
    })
  }

  get phase(): Phase {
    return this.#phase
  }

  get status(): Status {
    return this.#status
  }

  get isActive(): boolean {
    return this.#status.name === 'active'
  }

  get isWaiting(): boolean {
    return this.#phase === 'fetching' || this.#phase === 'waitingForSlot'
  }

  get hasSlot(): boolean {
    return this.#phase === 'starting' || this.#phase === 'running'
  }

  /** The handler's signal. It aborts when the run is no longer active. */
  get signal(): AbortSignal {
    return this.#handler.signal
  }

  /** Aborts when the run may store no more results. Unlike `signal`, it outlasts a timeout. */
  get storingSignal(): AbortSignal {
    return this.#storing.signal
  }

  /** True while the handler's call is pending, even if the run no longer waits for it. */
  get isHandling(): boolean {
    return this.#isHandling
  }

  set isHandling(isHandling: boolean) {
    this.#isHandling = isHandling
    this.#cancelGiveUp?.()
  }

  /**
   * Moves to the next phase. `cancelWait` is called if the run is stopped in that phase, and
   * `releaseSlot` when the run reaches a phase without a slot.
   */
  step(step: Step, effects?: { readonly cancelWait?: () => void; readonly releaseSlot?: () => void }): void {
    const next = nextPhase(this.#phase, step)
    if (next === undefined) return
    const hadSlot = this.hasSlot
    this.#phase = next
    this.#cancelWait = effects?.cancelWait
    this.#releaseSlot = effects?.releaseSlot ?? this.#releaseSlot
    if (hadSlot && !this.hasSlot) this.#releaseSlot?.()
  }

  stop(code: Exclude<RunEnd, 'Timeout'>): void {
    const apply = (): void => this.#apply(code, () => runEnded(code))
    if (code === 'Closing' && this.beforeClosing) return void this.beforeClosing().then(apply)
    apply()
    this.timer?.close()
    this.#cancelWait?.()
  }

  /** The timer stays open, because it extends the dispatcher's deadline while results are stored. */
  timeOut(message: string = MESSAGES.Timeout): void {
    const stored = new Promise<void>((resolve) => this.cleanUps.push(resolve))
    // The TimeoutReason's property is not enumerable, because a failure stores its error's fields.
    const reason = Object.defineProperty(new RunEndedError('Timeout', message), 'stored', { value: stored })
    this.#apply('Timeout', () => reason)
  }

  #apply(event: RunEnd | 'GiveUp', reason: () => RunEndedError): void {
    this.#status = nextStatus(this.#status, event)
    if (this.#status.name !== 'timedOut') this.#storing.abort(reason)
    this.#handler.abort(reason)
    this.#cancelGiveUp?.()
    if (this.#status.outcomeCode !== null) this.#resolveOutcomeCode(this.#status.outcomeCode)
    else if (this.#isHandling)
      this.#cancelGiveUp = after(this.#clock, this.#patience(), () => this.#apply('GiveUp', reason))
  }
}
