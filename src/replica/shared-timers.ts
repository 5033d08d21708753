import { TIMES } from '../base/limits.ts'
import type { Platform } from './api.ts'

/** Timers whose interval is a multiple of this many milliseconds fire together. */
const BEAT_MS: number = TIMES.heartbeat

interface SharedTimer {
  readonly ms: number
  readonly tick: () => void
  /** When the second tick is due. No beat before that fires the timer. */
  secondAt: number
  firedAt: number
}

/**
 * Coalesces a worker's timers, so that it wakes once for all of them, and pauses them during a lull.
 * A timer's first tick is on time. Its second tick may be up to BEAT_MS late, because it is
 * aligned with the shared interval, the *beat*.
 */
export class SharedTimers implements Required<Pick<Platform, 'every' | 'pauseTimers'>> {
  readonly #clock: Pick<Platform, 'now' | 'every'>
  readonly #timers = new Set<SharedTimer>()
  /** Null while there is no shared timer. */
  #stopBeat: (() => void) | null = null
  #beatAt = 0
  #isPaused = false

  constructor(clock: Pick<Platform, 'now' | 'every'>) {
    this.#clock = clock
  }

  readonly every = (ms: number, tick: () => void): (() => void) => {
    if (ms % BEAT_MS !== 0) return this.#clock.every(ms, tick)
    const timer: SharedTimer = { ms, tick, secondAt: 0, firedAt: 0 }
    const stopOwn = this.#clock.every(ms, () => {
      stopOwn()
      timer.firedAt = this.#clock.now()
      timer.secondAt = timer.firedAt + ms
      this.#timers.add(timer)
      if (this.#stopBeat === null) this.#schedule(BEAT_MS)
      tick()
    })
    return () => {
      stopOwn()
      if (!this.#timers.delete(timer) || this.#timers.size > 0) return
      this.#stopBeat?.()
      this.#stopBeat = null
    }
  }

  readonly pauseTimers = (ms: number): void => {
    if (this.#stopBeat === null || (ms === 0 && !this.#isPaused)) return
    const begins = !this.#isPaused
    this.#isPaused = ms > 0
    this.#schedule(ms || BEAT_MS)
    // The thread is awake anyway, so the timers run now. They must also see that a pause begins.
    if (begins || this.#clock.now() - this.#beatAt >= BEAT_MS) this.#beat()
  }

  #schedule(ms: number): void {
    this.#stopBeat?.()
    this.#stopBeat = this.#clock.every(ms, () => {
      // The beat is regular again, unless the replica pauses it once more.
      if (ms !== BEAT_MS) this.#schedule(BEAT_MS)
      this.#beat()
    })
  }

  /** Fires the timers of one beat, and the longer ones that are due. */
  #beat(): void {
    const now = this.#clock.now()
    this.#beatAt = now
    for (const timer of this.#timers) {
      if (now < timer.secondAt) continue
      if (timer.ms > BEAT_MS && now - timer.firedAt < timer.ms - BEAT_MS / 2) continue
      timer.firedAt = now
      timer.tick()
    }
  }
}
