import { backoff } from '../base/backoff.ts'
import type { SendRound } from '../base/link.ts'

/** New lanes are kept if they raise the goodput by this factor. */
const GAIN_MIN = 1.1
/** A goodput that grows by this factor from round to round shows that SCTP is in slow start. */
const SLOW_START_GAIN = 1.4
/** Above this many bytes per millisecond (40 Mbit/s), a backlog comes from the CPU. */
const RATE_MAX = 5000
/** How many rounds in a row must be backlogged before lanes are added. */
const BACKLOGGED_ROUNDS = 2
/** The goodput is the mean of this many rounds. New lanes are tried for twice as many at most. */
const MEAN_ROUNDS = 3
/** The first and the longest pause after lanes that did not help, in milliseconds. */
const PAUSES = [4000, 300_000] as const
/** A pause ends early if the goodput falls below this share of `before`, as lanes may help now. */
const COLLAPSE_SHARE = 0.5

/** `before` is the goodput without the lanes that were added last. */
type State =
  | { readonly name: 'steady' }
  | { readonly name: 'paused'; readonly before: number; readonly until: number }
  | { readonly name: 'connecting' | 'trying'; readonly before: number }

/**
 * Decides when a link gets more lanes: only while data waits inside SCTP, and only for as long as
 * that raises the goodput. It reads no clock.
 */
export class LanePolicy {
  #state: State = { name: 'steady' }
  /** The latest rounds since lanes last connected, oldest first. */
  #rounds: readonly SendRound[] = []
  #failures = 0

  /**
   * Takes a measurement. After `add`, the caller must report `connected` or `failed`. After `undo`,
   * it closes the lanes that it has added last.
   */
  measured(round: SendRound, mayAdd: boolean, now: number): 'add' | 'undo' | null {
    const rounds = [...this.#rounds, round].slice(-2 * MEAN_ROUNDS)
    this.#rounds = rounds
    const rate = rateOf(rounds.slice(-MEAN_ROUNDS))
    if (this.#state.name === 'trying' && rounds.length >= MEAN_ROUNDS) {
      if (rate >= GAIN_MIN * this.#state.before) {
        this.#failures = 0
        this.#state = { name: 'steady' }
      } else if (rounds.length === 2 * MEAN_ROUNDS) {
        this.failed(now)
        return 'undo'
      }
    }
    if (this.#state.name === 'paused' && (now >= this.#state.until || rate < COLLAPSE_SHARE * this.#state.before))
      this.#state = { name: 'steady' }
    if (this.#state.name !== 'steady' || !mayAdd || rate > RATE_MAX) return null
    const backlogged = rounds.slice(-BACKLOGGED_ROUNDS).filter(({ isBacklogged }) => isBacklogged)
    if (backlogged.length < BACKLOGGED_ROUNDS || rateOf([round]) > SLOW_START_GAIN * rateOf(backlogged.slice(0, -1)))
      return null
    this.#state = { name: 'connecting', before: rate }
    return 'add'
  }

  connected(): void {
    if (this.#state.name !== 'connecting') return
    this.#state = { ...this.#state, name: 'trying' }
    this.#rounds = []
  }

  /** Reports that the lanes which were added last are gone, or could not be opened. */
  failed(now: number): void {
    if (this.#state.name === 'steady' || this.#state.name === 'paused') return
    this.#state = { ...this.#state, name: 'paused', until: now + backoff(PAUSES[0], this.#failures++, PAUSES[1]) }
  }
}

const rateOf = (rounds: readonly SendRound[]): number =>
  rounds.reduce((sum, { bytes }) => sum + bytes, 0) / rounds.reduce((sum, { ms }) => sum + ms, 0)
