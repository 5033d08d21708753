import type { Reader } from './reader.ts'
import type { Codec } from './records.ts'
import type { Writer } from './writer.ts'

// Codecs for single fields of jute, ZooKeeper's serialization format, and combinators that build
// the codecs of records from them. `string` and `buffer` may be null; `text` and `bytes` have the
// same layout, but refuse null.

const field = <T>(write: (writer: Writer, value: T) => void, read: (reader: Reader) => T): Codec<T> => ({ write, read })

export const byte: Codec<number> = field(
  (to, value) => to.byte(value),
  (from) => from.byte(),
)
export const bool: Codec<boolean> = field(
  (to, value) => to.bool(value),
  (from) => from.bool(),
)
export const int: Codec<number> = field(
  (to, value) => to.int(value),
  (from) => from.int(),
)
export const long: Codec<number> = field(
  (to, value) => to.long(value),
  (from) => from.long(),
)
export const bigLong: Codec<bigint> = field(
  (to, value) => to.bigLong(value),
  (from) => from.bigLong(),
)
export const text: Codec<string> = field(
  (to, value) => to.string(value),
  (from) => from.text(),
)
export const string: Codec<string | null> = field(
  (to, value) => to.string(value),
  (from) => from.string(),
)
export const bytes: Codec<Uint8Array> = field(
  (to, value) => to.buffer(value),
  (from) => from.bytes(),
)
export const buffer: Codec<Uint8Array | null> = field(
  (to, value) => to.buffer(value),
  (from) => from.buffer(),
)

/** Builds the codec of a vector. `size` is the minimum size of one element, in bytes. */
export const listOf = <T>({ write, read }: Codec<T>, size: number): Codec<readonly T[]> =>
  field(
    (to, list) => to.vector(list, write),
    (from) => from.vector(read, size),
  )

/** The codec of each field of a record, in the order of the bytes. */
export type Fields<T> = { readonly [K in keyof T]-?: Codec<T[K]> }

export function record<T extends object>(fields: Fields<T>): Codec<T> {
  const all = (Object.keys(fields) as (keyof T)[]).map((name) => {
    const { write, read } = fields[name]
    return { name, write, read }
  })
  return {
    write: (writer, value) => {
      for (const { name, write } of all) write(writer, value[name])
    },
    read: (reader) => {
      const value = {} as T
      for (const { name, read } of all) value[name] = read(reader)
      return value
    },
  }
}

type OfKind<T, K> = Extract<T, { readonly kind: K }>

/**
 * Builds one codec for each kind of a union of records. The `kind` field is not encoded: the
 * decoder fills it in from the codec's name.
 */
export function kinds<T extends { readonly kind: string }>(
  fields: {
    readonly [K in T['kind']]: Fields<Omit<OfKind<T, K>, 'kind'>>
  },
): { readonly [K in T['kind']]: Codec<T> } {
  const codecs = Object.entries<object>(fields).map(([name, own]) => {
    const kind: Codec<string> = { write: () => undefined, read: () => name }
    return [name, record({ kind, ...own })]
  })
  return Object.fromEntries(codecs)
}
