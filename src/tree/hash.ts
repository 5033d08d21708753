/**
 * Computes the 64-bit hash of one item (znode, session or reply) in the tree's digest, the sum of
 * all such hashes. It is two murmur3 hashes of the same input with different seeds. Replicas of all
 * versions compare their digests, so the results must never change.
 *
 * The two 32-bit halves are kept in a typed array instead of being returned from each mixing step.
 * Chromium would heap-allocate most of those return values, and a single write to the tree needs 80
 * or more steps.
 */
class Hash {
  readonly #halves = new Int32Array(2)

  get high(): number {
    return this.#halves[0] as number
  }

  get low(): number {
    return this.#halves[1] as number
  }

  /** Starts a new hash, from the default seeds or from the halves of an earlier hash. */
  begin(high = 0x9747b28c, low = 0x1b873593): this {
    this.#halves[0] = high
    this.#halves[1] = low
    return this
  }

  /** Mixes in the low 32 bits of a number. */
  int(value: number): this {
    const k = Math.imul(value, 0xcc9e2d51)
    const mixed = Math.imul((k << 15) | (k >>> 17), 0x1b873593)
    const halves = this.#halves
    halves[0] = round((halves[0] as number) ^ mixed)
    halves[1] = round((halves[1] as number) ^ mixed)
    return this
  }

  /** Mixes in a safe integer. */
  long(value: number): this {
    return this.int(value).int(Math.floor(value / 2 ** 32))
  }

  bigLong(value: bigint): this {
    // Most values are 0, and BigInt arithmetic costs ten times as much as the rest.
    if (value === 0n) return this.long(0)
    return this.int(Number(BigInt.asIntN(32, value))).int(Number(BigInt.asIntN(32, value >> 32n)))
  }

  text(text: string): this {
    this.int(text.length)
    for (let i = 0; i < text.length; i++) this.int(text.charCodeAt(i))
    return this
  }

  /** Mixes in bytes, four per round. Null hashes differently from an empty array. */
  bytes(bytes: Uint8Array | null): this {
    if (bytes === null) return this.int(-1)
    this.int(bytes.length)
    const whole = bytes.length & ~3
    for (let i = 0; i < whole; i += 4)
      this.int(at(bytes, i) | (at(bytes, i + 1) << 8) | (at(bytes, i + 2) << 16) | (at(bytes, i + 3) << 24))
    for (let i = whole; i < bytes.length; i++) this.int(at(bytes, i))
    return this
  }

  /** Applies murmur3's finalizer, so that every input bit affects every output bit. */
  finish(): this {
    for (let i = 0; i < 2; i++) {
      let h = this.#halves[i] as number
      h = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
      h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
      this.#halves[i] = h ^ (h >>> 16)
    }
    return this
  }
}

const round = (h: number): number => (Math.imul((h << 13) | (h >>> 19), 5) + 0xe6546b64) | 0

const at = (bytes: Uint8Array, index: number): number => bytes[index] as number

/** The one shared instance. Read a result before the next call of `begin`. */
export const hash: Hash = new Hash()
