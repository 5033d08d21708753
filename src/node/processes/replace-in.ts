import { tagOf } from '../../task-model/values/binary.ts'

/**
 * Copies a value, and replaces each object for which `replace` returns another. Cycles and shared
 * references are preserved.
 */
export function replaceIn(root: unknown, replace: (one: object) => object | undefined): unknown {
  const copies = new Map<object, object>()
  const copyOf = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value
    const keep = <T extends object>(copy: T): T => {
      copies.set(value, copy)
      return copy
    }
    const known = copies.get(value) ?? replace(value)
    if (known !== undefined) return keep(known)
    if (value instanceof Map)
      return [...value].reduce((map, [key, one]) => map.set(copyOf(key), copyOf(one)), keep(new Map()))
    if (value instanceof Set) return [...value].reduce((set, one) => set.add(copyOf(one)), keep(new Set()))
    if (!Array.isArray(value) && tagOf(value) !== 'Object') return value
    const copy = keep(Array.isArray(value) ? value.slice() : { ...value })
    for (const [key, one] of Object.entries(value)) Reflect.set(copy, key, copyOf(one))
    return copy
  }
  return copyOf(root)
}
