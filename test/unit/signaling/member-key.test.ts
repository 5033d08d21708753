import { createECDH } from 'node:crypto'
import { expect, test } from 'vitest'
import { fromHex, toHex } from '../../../src/base/bytes.ts'
import { clientKeysOf, ECDSA, memberPrivateKey, memberPublicKey } from '../../../src/signaling/member-key.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { fc } from '../../fixtures/fast-check.ts'

const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n
const bytesOf = (n: bigint, length: number): Uint8Array => fromHex(n.toString(16).padStart(2 * length, '0'))

test('the public key is the one that OpenSSL computes, also for the smallest and the largest private key', async () => {
  const edges = [0n, 1n, 2n, ORDER - 3n, ORDER - 2n, ORDER - 1n, 2n ** 384n - 1n]
  const agrees = (seed: bigint): void => {
    const openSsl = createECDH('prime256v1')
    openSsl.setPrivateKey(bytesOf((seed % (ORDER - 1n)) + 1n, 32))
    expect(toHex(memberPublicKey(bytesOf(seed, 48)))).toBe(openSsl.getPublicKey('hex'))
  }
  for (const seed of edges) agrees(seed)
  await fc.assert(fc.property(fc.bigInt({ min: 0n, max: 2n ** 384n - 1n }), agrees), { numRuns: 20 })
})

test('a client verifies what any holder of its secret signs, and nothing of another secret', async () => {
  const { subtle } = crypto
  const keysOf = (fill: number) => deriveSecretKeys(new Uint8Array(32).fill(fill), 'home', subtle)
  const key = await subtle.importKey('raw', new Uint8Array(clientKeysOf(await keysOf(1)).member), ECDSA, false, [
    'verify',
  ])
  const text = Uint8Array.of(1, 2, 3)
  const isVerified = async (fill: number): Promise<boolean> => {
    const signature = await subtle.sign(ECDSA, await memberPrivateKey((await keysOf(fill)).memberSeed), text)
    return subtle.verify(ECDSA, key, signature, text)
  }
  expect([await isVerified(1), await isVerified(2)]).toEqual([true, false])
})
