import type { Clock } from '../../../src/client/clock.ts'
import type { Platform } from '../../../src/replica/api.ts'

interface Timer {
  at: number
  readonly then: () => void
}

/** One clock for replicas and clients, which only the test moves. */
export class VirtualTime implements Clock {
  #now = 0
  #timers: Timer[] = []
  #drawn = 1

  now(): number {
    return this.#now
  }

  after(ms: number, then: () => void): () => void {
    const timer = { at: this.#now + ms, then }
    this.#timers.push(timer)
    return () => {
      this.#timers = this.#timers.filter((one) => one !== timer)
    }
  }

  #draw(): number {
    this.#drawn = (Math.imul(this.#drawn, 1_103_515_245) + 12_345) >>> 0
    return this.#drawn >>> 16
  }

  /** The platform of a replica that uses this clock. */
  platform(): Platform {
    return {
      now: () => this.#now,
      wall: () => 1_800_000_000_000 + this.#now,
      entropy: (length) => Uint8Array.from({ length }, () => this.#draw()),
      every: (ms, tick) => {
        let stop = this.after(ms, again.bind(this))
        function again(this: VirtualTime): void {
          stop = this.after(ms, again.bind(this))
          tick()
        }
        return () => stop()
      },
      soon: (turn) => void setImmediate(turn),
    }
  }

  /** Lets time pass without running anything, as on a busy thread. */
  block(ms: number): void {
    this.#now += ms
  }

  async advance(ms: number): Promise<void> {
    const until = this.#now + ms
    await settled()
    for (;;) {
      let next = this.#timers[0]
      for (const one of this.#timers) if (next !== undefined && one.at < next.at) next = one
      if (next === undefined || next.at > until) break
      this.#now = Math.max(this.#now, next.at)
      this.#timers = this.#timers.filter((one) => one !== next)
      next.then()
      await settled()
    }
    this.#now = until
  }

  /** Advances until `done` returns true, for at most `ms` milliseconds. */
  async until(done: () => boolean, ms = 10_000): Promise<void> {
    for (const end = this.#now + ms; !done();) {
      if (this.#now >= end) throw new Error('the condition was not met in time')
      await this.advance(50)
    }
  }
}

/**
 * Lets turns, links and logs do what they can do without more time passing. Twelve rounds of the
 * event loop are enough for that in these tests; whether anything is left to do is not checked.
 */
async function settled(): Promise<void> {
  for (let i = 0; i < 12; i++) await new Promise((resolve) => setImmediate(resolve))
}

/**
 * Advances the clock until the promise is settled, and returns its result. Throws if that takes
 * more than 10 seconds of the clock.
 */
export async function during<T>(time: VirtualTime, asked: Promise<T>): Promise<T> {
  let done = false
  const seen = asked.finally(() => {
    done = true
  })
  seen.catch(() => undefined)
  await time.until(() => done)
  return seen
}
