import { expect, test } from 'vitest'
import { DecodeError, Reader } from '../../../src/jute/reader.ts'
import { Writer } from '../../../src/jute/writer.ts'

const readBack = (text: string): string => new Reader(new Writer().string(text).finish()).text()

test('strings round-trip, even if many short ones collide in the cache', () => {
  const paths = Array.from({ length: 5000 }, (_, i) => `/tk/${(i * 7919).toString(36)}/${i % 13}`)
  const others = ['', '/', '/é', '/日本', '/a\u0000b', 'x'.repeat(128), 'x'.repeat(129), `${'x'.repeat(127)}é`]
  const texts = [...paths, ...others]
  for (let round = 0; round < 2; round++) expect(texts.map(readBack)).toEqual(texts)
})

test('invalid UTF-8 is refused, whatever was read before', () => {
  expect(readBack('/a')).toBe('/a')
  const bytes = new Writer().buffer(new Uint8Array([0x2f, 0xff])).finish()
  for (let round = 0; round < 2; round++) expect(() => new Reader(bytes).text()).toThrow(DecodeError)
  expect(() => new Reader(new Writer().int(5).raw(new Uint8Array(2)).finish()).string()).toThrow(DecodeError)
})
