const ids = new WeakMap<object, number>()
let last = 0

/**
 * Returns a unique, stable number for an object, so that a string key can refer to its identity.
 */
export function idOf(object: object): number {
  const id = ids.get(object) ?? ++last
  ids.set(object, id)
  return id
}

function replacer(_name: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return [...value]
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.getPrototypeOf(value) === Object.prototype ? value : `#${idOf(value)}`
}

/**
 * Returns a string key that is the same for equal options, even if a component creates a new object
 * in every render. Functions are ignored, because the provider always calls the latest ones (except
 * for `worker`: see `openerOf`). An object with methods, such as a Signaling, is compared by
 * identity.
 */
export function optionKey(options: object): string {
  const named = Object.entries(options)
    .filter(([, value]) => value !== undefined && typeof value !== 'function')
    .map(([name, value]) => [name, hasMethods(value) ? `#${idOf(value)}` : value] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return JSON.stringify(named, replacer)
}

const hasMethods = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && Object.values(value).some((part) => typeof part === 'function')
