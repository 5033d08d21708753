import { crc32 } from 'node:zlib'
import { expect, it } from 'vitest'
import { checksum } from '../../../src/storage/checksum.ts'
import { fc } from '../../fixtures/fast-check.ts'

it('is the CRC-32 of zlib, which stored logs carry, for a view of any length at any offset', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.nat(9), (bytes, offset) => {
      const view = bytes.subarray(offset)
      expect(checksum(view)).toBe(crc32(view))
    }),
    { numRuns: 1000 },
  )
})
