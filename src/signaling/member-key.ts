// Derives the key pair (ECDSA with P-256) with which members sign their signals to thin clients.
// Every member derives the same pair from the secret, and a client's link has only its public half.
//
// WebCrypto cannot derive a key pair, and imports a private key portably only together with its
// public point. So this file computes that point. WebCrypto does all signing and verifying.
import { concat, fromHex, toBase64Url, toHex } from '../base/bytes.ts'
import type { SecretKeys } from './secret-keys.ts'

export const ECDSA = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

/** What a thin client knows instead of the secret. */
export interface ClientKeys {
  /** The key that all clients share, by which they find members and encrypt signals. */
  readonly shared: Uint8Array
  /** The members' public key, as an uncompressed point of 65 bytes. */
  readonly member: Uint8Array
}

/** A point in projective coordinates, which stands for (x/z, y/z). Infinity has z = 0. */
type Point = readonly [x: bigint, y: bigint, z: bigint]

// The prime, the order and the generator of P-256.
const P = 0xffffffff00000001000000000000000000000000ffffffffffffffffffffffffn
const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n
const GENERATOR: Point = [
  0x6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296n,
  0x4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5n,
  1n,
]

const reduced = (n: bigint): bigint => ((n % P) + P) % P
const bytesOf = (n: bigint): Uint8Array => fromHex(n.toString(16).padStart(64, '0'))

/** Returns the private key for a seed. The seed is longer than the order, so no key is favoured. */
const scalarOf = (seed: Uint8Array): bigint => (BigInt(`0x${toHex(seed)}`) % (ORDER - 1n)) + 1n

/** Adds two points, which may be equal. Neither may be infinity, or the negative of the other. */
function add([x1, y1, z1]: Point, [x2, y2, z2]: Point): Point {
  const isDoubling = reduced(x2 * z1 - x1 * z2) === 0n
  // The slope of the tangent or the chord is rise / run.
  const rise = reduced(isDoubling ? 3n * (x1 * x1 - z1 * z1) : y2 * z1 - y1 * z2)
  const run = reduced(isDoubling ? 2n * y1 * z1 : x2 * z1 - x1 * z2)
  const z = reduced(z1 * z2)
  const runSquared = reduced(run * run)
  // The sum's x is slope² - x1 - x2, which is this numerator over run² z.
  const x = reduced(rise * rise * z - runSquared * (x1 * z2 + x2 * z1))
  const y = rise * (runSquared * x1 * z2 - x) - runSquared * run * y1 * z2
  return [reduced(x * run), reduced(y), reduced(runSquared * run * z)]
}

/** Returns 1 / n modulo the prime, which is n to the power of P - 2. */
function inverseOf(n: bigint): bigint {
  let power = 1n
  for (const bit of (P - 2n).toString(2)) power = reduced(power * power * (bit === '1' ? n : 1n))
  return power
}

/** Returns the members' public key. It takes a few milliseconds. */
export function memberPublicKey(seed: Uint8Array): Uint8Array<ArrayBuffer> {
  let point = GENERATOR
  for (const bit of scalarOf(seed).toString(2).slice(1)) {
    const doubled = add(point, point)
    // The sum is computed for every bit, so that the time depends little on the key.
    const sum = add(doubled, GENERATOR)
    point = bit === '1' ? sum : doubled
  }
  const [x, y, z] = point
  const inverse = inverseOf(z)
  return concat([Uint8Array.of(4), bytesOf(reduced(x * inverse)), bytesOf(reduced(y * inverse))])
}

/** Resolves with the members' private key, which can only sign. */
export function memberPrivateKey(seed: Uint8Array): Promise<CryptoKey> {
  const point = memberPublicKey(seed)
  const x = toBase64Url(point.subarray(1, 33))
  const y = toBase64Url(point.subarray(33))
  const d = toBase64Url(bytesOf(scalarOf(seed)))
  return crypto.subtle.importKey('jwk', { kty: 'EC', crv: 'P-256', x, y, d }, ECDSA, false, ['sign'])
}

export const clientKeysOf = ({ client, memberSeed }: SecretKeys): ClientKeys => ({
  shared: client,
  member: memberPublicKey(memberSeed),
})
