/** The bytes of an IPv4 or IPv6 address, or null. ZooKeeper: IPAuthenticationProvider. */
function addressBytes(text: string): readonly number[] | null {
  return text.includes(':') ? v6(text) : v4(text)
}

function v4(text: string): readonly number[] | null {
  const parts = text.split('.')
  if (parts.length !== 4 || parts.some((part) => !/^\d{1,3}$/.test(part) || Number(part) > 255)) return null
  return parts.map(Number)
}

function v6(text: string): readonly number[] | null {
  const halves = text.split('::')
  if (halves.length > 2) return null
  const [head, tail] = halves.map((half) => (half === '' ? [] : half.split(':')))
  if (head === undefined) return null
  const given = head.length + (tail?.length ?? 0)
  if (tail === undefined ? given !== 8 : given > 7) return null
  const groups = [...head, ...Array<string>(8 - given).fill('0'), ...(tail ?? [])]
  if (groups.some((group) => !/^[0-9a-f]{1,4}$/i.test(group))) return null
  return groups.flatMap((group) => [Number.parseInt(group, 16) >> 8, Number.parseInt(group, 16) & 255])
}

function parse(pattern: string): { readonly bytes: readonly number[]; readonly bits: number } | null {
  const [address = '', bits, ...more] = pattern.split('/')
  const bytes = addressBytes(address)
  if (bytes === null || more.length > 0) return null
  if (bits === undefined) return { bytes, bits: bytes.length * 8 }
  return /^\d{1,3}$/.test(bits) && Number(bits) <= bytes.length * 8 ? { bytes, bits: Number(bits) } : null
}

/** True if the pattern is a valid `address` or `address/bits`. */
export const isIpPattern = (pattern: string): boolean => parse(pattern) !== null

/** True if the address lies in the range `pattern`, which is `address` or `address/bits`. */
export function ipMatches(address: string, pattern: string): boolean {
  const own = addressBytes(address)
  const wanted = parse(pattern)
  return own !== null && wanted !== null && startOf(own, wanted.bits) === startOf(wanted.bytes, wanted.bits)
}

/**
 * An index of IP ranges with their permissions. The cost of a lookup depends on the number of
 * distinct prefix lengths, not on the number of ranges.
 */
export class IpRanges {
  /** Maps each prefix length, in bits, to the prefixes of that length and their permissions. */
  readonly #byLength = new Map<number, Map<string, number>>()

  /** Grants the permissions in the bit mask `given` to a range. An invalid pattern is ignored. */
  add(pattern: string, given: number): void {
    const range = parse(pattern)
    if (range === null) return
    const ranges = this.#byLength.get(range.bits) ?? new Map<string, number>()
    const start = startOf(range.bytes, range.bits)
    this.#byLength.set(range.bits, ranges.set(start, (ranges.get(start) ?? 0) | given))
  }

  /** Returns the combined permissions of all ranges that contain the address, as a bit mask. */
  givenTo(address: string): number {
    const bytes = addressBytes(address)
    let given = 0
    if (bytes !== null) for (const [bits, ranges] of this.#byLength) given |= ranges.get(startOf(bytes, bits)) ?? 0
    return given
  }
}

/**
 * Returns the first `bits` bits of an address as a string, for use as a key. The string starts with
 * the address's length in bytes, so that an IPv4 prefix never equals an IPv6 prefix.
 */
function startOf(bytes: readonly number[], bits: number): string {
  let start = String.fromCharCode(bytes.length)
  for (let at = 0; at * 8 < bits && at < bytes.length; at++) {
    start += String.fromCharCode((bytes[at] as number) & (0xff00 >> Math.min(8, bits - at * 8)))
  }
  return start
}
