import type { ReplicaId } from '../base/ids.ts'

/** Starts a timer, in milliseconds, and returns a function that cancels it. */
type After = (ms: number, then: () => void) => () => void

/** All times are in milliseconds. */
const SEARCH = {
  /** How often `seek` is repeated, because a signaling server may still be connecting. */
  seekEvery: 500,
  /** How long the search lasts if no member answers. */
  seekFor: 3000,
  /**
   * How long to wait for more answers after the first one. Otherwise the fastest member would get
   * all clients.
   */
  gather: 150,
  /** Replaces `gather` as long as every member that has answered is at its client limit. */
  gatherPlaces: 1000,
} as const

/** One search of a thin client or guest for members that can serve it. */
export class MemberSearch {
  readonly available = new Set<ReplicaId>()
  /** The members that have reached their client limit. */
  readonly atLimit = new Set<ReplicaId>()
  readonly ended: Promise<void>
  readonly #after: After
  #resolve = (): void => undefined
  #stopSeeking = (): void => undefined
  #cancelEnd = (): void => undefined

  /** `seek` broadcasts the signal that members answer. */
  constructor(after: After, seek: () => void) {
    this.#after = after
    this.ended = new Promise((resolve) => {
      this.#resolve = resolve
    })
    const repeat = (): void => {
      seek()
      this.#stopSeeking = after(SEARCH.seekEvery, repeat)
    }
    this.#endAfter(SEARCH.seekFor)
    repeat()
  }

  answered(member: ReplicaId, answer: 'here' | 'full'): void {
    if (answer === 'here') {
      if (this.available.size === 0) this.#endAfter(SEARCH.gather)
      this.available.add(member)
    } else {
      if (this.available.size + this.atLimit.size === 0) this.#endAfter(SEARCH.gatherPlaces)
      this.atLimit.add(member)
    }
  }

  end(): void {
    this.#stopSeeking()
    this.#cancelEnd()
    this.#resolve()
  }

  #endAfter(ms: number): void {
    this.#cancelEnd()
    this.#cancelEnd = this.#after(ms, () => this.end())
  }
}
