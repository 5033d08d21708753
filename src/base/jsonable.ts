import { type SessionId, sessionToHex } from './ids.ts'

function toJSON(this: object): object {
  const printable = ([key, value]: [string, unknown]) => [
    key,
    typeof value === 'bigint' ? `0x${sessionToHex(value as SessionId)}` : value,
  ]
  return Object.fromEntries(Object.entries(this).map(printable))
}

const METHOD: PropertyDescriptor = { value: toJSON, configurable: true, writable: true, enumerable: false }

/**
 * Adds a non-enumerable `toJSON` method to the object, and returns the object. Without it,
 * JSON.stringify throws on session ids, which are BigInts. They become `0x` and 16 hexadecimal
 * digits, as in `keeper.inspect()`. The object can be compared, spread and cloned as before.
 */
export const jsonable = <T extends object>(object: T): T => Object.defineProperty(object, 'toJSON', METHOD)
