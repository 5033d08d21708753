import { ZXID_NONE, type Zxid } from '../base/zxid.ts'

/**
 * A 64-bit digest of a set: the sum of its members' hashes, in two 32-bit halves. Adding or
 * removing a member costs O(1), and order does not matter. It detects replicas that disagree; it is
 * no defence against forgery.
 */
export class Digest {
  #high = 0
  #low = 0

  /** Adds a member, given the halves of its hash, or removes it if `sign` is −1. */
  count(sign: 1 | -1, high: number, low: number): void {
    this.#high = (this.#high + Math.imul(sign, high)) | 0
    this.#low = (this.#low + Math.imul(sign, low)) | 0
  }

  get hex(): string {
    return hex32(this.#high) + hex32(this.#low)
  }

  /** Copies the digest into `halves`, as numbers 2 × `index` and 2 × `index` + 1. */
  copyTo(halves: Int32Array, index: number): void {
    halves[2 * index] = this.#high
    halves[2 * index + 1] = this.#low
  }
}

const hex32 = (value: number): string => (value >>> 0).toString(16).padStart(8, '0')

/**
 * The number of past digests that are kept. If the leader's disk is slow, a follower may have
 * applied more entries than the leader. To check the leader's digest, the follower then needs the
 * digest that it had itself at the leader's zxid.
 */
const DIGESTS_KEPT = 1024

/** A ring buffer of the digests after the most recently applied entries. Adding never allocates. */
export class PastDigests {
  readonly #zxids = new Float64Array(DIGESTS_KEPT)
  readonly #halves = new Int32Array(2 * DIGESTS_KEPT)
  #next = 0

  add(zxid: Zxid, digest: Digest): void {
    this.#zxids[this.#next] = zxid
    digest.copyTo(this.#halves, this.#next)
    this.#next = (this.#next + 1) % DIGESTS_KEPT
  }

  /** The digest after the entry `zxid`, as hexadecimal digits; null if it is not kept. */
  at(zxid: Zxid): string | null {
    const index = this.#zxids.indexOf(zxid)
    if (index === -1 || zxid === ZXID_NONE) return null
    return hex32(this.#halves[2 * index] as number) + hex32(this.#halves[2 * index + 1] as number)
  }
}
