import type { ReplicaId } from '../../src/base/ids.ts'
import type { Zxid } from '../../src/base/zxid.ts'
import { decodeMessage, encodeMessage } from '../../src/transport/codec.ts'
import type { History } from '../../src/zab/history.ts'
import { votersOf } from '../../src/zab/membership.ts'
import type { Message } from '../../src/zab/messages.ts'
import type { Random } from './random.ts'

const KEPT = 200
/** Epochs, rounds, zxids and tokens that a lying member may claim. */
const NUMBERS = [0, 1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 + 1, 2 ** 45, 2 ** 53 - 1] as const

/**
 * A member whose link sends false frames: random bytes, broken frames, repeated frames, messages of
 * other members under its own nonce, and invented numbers. The replica itself is honest; only its
 * link lies.
 */
export class Forger {
  readonly liar: ReplicaId
  readonly #random: Random
  readonly #often: number
  /** Recent messages of all members. */
  readonly #heard: Uint8Array[] = []
  readonly #nonces = new Map<ReplicaId, number>()
  #hasVoted = false
  forged = 0
  /**
   * A replica has synchronized from the liar, directly or through an observer below it. That
   * replica's log may contain whatever the liar sent.
   */
  taught = false

  constructor(liar: ReplicaId, random: Random) {
    this.liar = liar
    this.#random = random
    this.#often = random.pick([0.01, 0.05, 0.3])
  }

  /**
   * Whether the liar has ever had a vote by the log of one of these replicas. A voter can lie about
   * what it has, and its claims stay in the logs. From then on, only one promise is checked: no
   * replica fails because of it.
   */
  hasVoted(replicas: readonly { readonly history: History }[]): boolean {
    this.#hasVoted ||= replicas.some(({ history }) =>
      history.configs.some(({ config }) => votersOf(config).includes(this.liar)),
    )
    return this.#hasVoted
  }

  /** Replaces the frames that the liar sends. */
  frames(from: ReplicaId, to: ReplicaId, frames: readonly Uint8Array[]): readonly Uint8Array[] {
    for (const frame of frames) {
      if (this.#heard.length < KEPT) this.#heard.push(frame)
      else if (this.#random.is(0.2)) this.#heard[this.#random.int(0, KEPT - 1)] = frame
    }
    if (from !== this.liar) return frames
    return frames.flatMap((frame) => {
      const message = decodeMessage(frame)
      if (message.kind === 'leaderInfo') this.taught = true
      if ('nonce' in message) this.#nonces.set(to, message.nonce)
      if (!this.#random.is(this.#often)) return [frame]
      this.forged++
      const forged = this.#forge(frame, message, to)
      return this.#random.is(0.5) ? [forged] : [frame, forged]
    })
  }

  #forge(frame: Uint8Array, message: Message, to: ReplicaId): Uint8Array {
    const c = this.#random
    switch (c.pick(['noise', 'flip', 'cut', 'longer', 'replay', 'words', 'words', 'numbers', 'numbers'] as const)) {
      case 'noise':
        return c.bytes(c.int(0, 64))
      case 'flip': {
        const copy = frame.slice()
        const at = c.int(0, copy.length - 1)
        copy[at] = (copy[at] ?? 0) ^ (1 << c.int(0, 7))
        return copy
      }
      case 'cut':
        return frame.slice(0, c.int(0, frame.length))
      case 'longer':
        return new Uint8Array([...frame, ...c.bytes(c.int(1, 9))])
      case 'replay':
        return c.pick(this.#heard)
      case 'words': {
        const other = decodeMessage(c.pick(this.#heard))
        return encodeMessage('nonce' in other ? { ...other, nonce: this.#nonces.get(to) ?? other.nonce } : other)
      }
      default:
        return this.#numbers(message, frame)
    }
  }

  /**
   * The same message with one of its numbers changed. If the codec cannot encode it, the frame
   * stays as it was.
   */
  #numbers(message: Message, frame: Uint8Array): Uint8Array {
    const c = this.#random
    const fields = Object.entries(message).filter(([name, value]) => name !== 'nonce' && typeof value === 'number')
    if (fields.length === 0) return frame
    const [name, value] = c.pick(fields) as [string, number]
    const other = c.is(0.5) ? value + c.pick([-1, 1, 2, 2 ** 32, -(2 ** 32)]) : c.pick(NUMBERS)
    try {
      return encodeMessage({ ...message, [name]: Math.max(0, other) as Zxid })
    } catch {
      return frame
    }
  }
}
