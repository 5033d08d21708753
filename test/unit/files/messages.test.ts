import { expect, it } from 'vitest'
import { decodeMessage, encodeMessage, type Message } from '../../../src/files/messages.ts'
import { DecodeError } from '../../../src/jute/reader.ts'
import { fc } from '../../fixtures/fast-check.ts'

const tag = fc.integer({ min: 1, max: 2 ** 31 - 1 })
const id = fc.stringMatching(/^[0-9a-f]{24}$/)
const ask = fc.oneof(
  fc.record({ kind: fc.constant('list' as const), id }),
  fc.record({ kind: fc.constant('piece' as const), id, index: fc.nat(1023) }),
  fc.record({ kind: fc.constant('keep' as const), id, size: fc.nat(2 ** 30), digest: fc.string() }),
)
const bytes = fc.uint8Array({ maxLength: 100 }).map((some) => new Uint8Array(some))
const why = fc.record({
  code: fc.constantFrom('StorageFailed' as const, 'NoNode' as const, 'QuotaExceeded' as const),
  message: fc.string({ unit: 'grapheme' }),
  missing: fc.nat(),
})
const word: fc.Arbitrary<Message> = fc.oneof(
  fc.record({ kind: fc.constant('ask' as const), tag, ask }),
  fc.record({ kind: fc.constant('answer' as const), tag, bytes }),
  fc.record({ kind: fc.constant('refusal' as const), tag, why }),
  fc.record({ kind: fc.constant('progress' as const), tag, bytes: fc.nat() }),
)

it('reads what it has written', async () => {
  await fc.assert(
    fc.property(word, (one) => {
      expect(decodeMessage(encodeMessage(one))).toEqual(one)
    }),
  )
})

it('refuses all else with a DecodeError', async () => {
  const garbled = fc.tuple(word, fc.nat(), fc.nat(255)).map(([one, at, byte]) => {
    const text = encodeMessage(one).slice()
    text[at % text.length] = byte
    return text.subarray(0, text.length - (at % 3))
  })
  await fc.assert(
    fc.property(fc.oneof(garbled, fc.uint8Array({ maxLength: 60 })), (some) => {
      try {
        decodeMessage(some)
      } catch (error) {
        expect(error).toBeInstanceOf(DecodeError)
      }
    }),
    { numRuns: 2000 },
  )
})
