// RPC support for service discovery. A page *offers* a service by publishing an object, the
// payload, which is stored as JSON in a znode, together with the names of its functions. The calls
// themselves are messages between pages (see `Calls`).
import { warn } from '../client/known-options.ts'
import type { ServiceInstance } from './services.ts'

/** The functions of an offered object, by name. */
export type Functions = ReadonlyMap<string, (...args: never[]) => unknown>

/** The RPC layer that services with functions need. The keeper provides it. */
export interface Calls {
  /**
   * Lets other pages call these functions under `id`, which is `service/instance`. Returns a
   * function that withdraws the offer; calls that are running then still finish.
   */
  offer(id: string, functions: Functions): () => void
  /**
   * Implements `Services.get`. `watch` yields the service's instances, now and after each change.
   */
  get(
    service: string,
    watch: (signal: AbortSignal) => AsyncIterable<readonly ServiceInstance[]>,
    signal: AbortSignal,
  ): Promise<unknown>
}

/** The key in an offer's JSON that holds the names of its functions. */
const NAMES = 'tabkeeper:functions'

/**
 * Returns the object's own functions, bound to it. It skips `then`, which would make the remote
 * object look like a promise, and `toJSON`, which is for local use. It warns about functions that
 * cannot be called remotely, such as class methods and those of nested objects.
 */
export function functionsOf(payload: unknown): Functions {
  if (typeof payload !== 'object' || payload === null) return new Map()
  const own = Array.isArray(payload) ? [] : Object.entries(payload)
  const functions: Functions = new Map(
    own.flatMap(([name, value]) =>
      typeof value === 'function' && !/^(then|toJSON)$/.test(name) ? [[name, value.bind(payload)]] : [],
    ),
  )
  // For the warning, collect in `left` the functions that other pages cannot call. `JSON.stringify`
  // only serves to walk the object.
  const left: string[] = []
  JSON.stringify(payload, function (this: unknown, name, value) {
    if (typeof value === 'function' && !(this === payload && functions.has(name))) left.push(name)
    // Class methods are on the prototype (`shared`). Skip the built-in prototypes of plain objects
    // and arrays, which are recognized by having their own `toLocaleString`.
    const shared = typeof value === 'object' && value !== null ? Object.getPrototypeOf(value) : null
    if (shared !== null && !Object.hasOwn(shared, 'toLocaleString'))
      left.push(...Object.getOwnPropertyNames(shared).filter((one) => one !== 'constructor'))
    return value
  })
  if (left.length > 0)
    warn(`offer leaves out ${[...new Set(left)].join(', ')}: only the object's own functions can be called`)
  return functions
}

/** Adds the names of the functions, which JSON leaves out, to the JSON of an offer. */
export const withNames = (json: string, functions: Functions): string =>
  functions.size === 0 ? json : JSON.stringify({ ...JSON.parse(json), [NAMES]: [...functions.keys()] })

/**
 * Splits a parsed offer into its payload and function names: the inverse of `withNames`. It accepts
 * any value, because any page may have written it.
 */
export function splitNames(value: unknown): { readonly payload: unknown; readonly functions: readonly string[] } {
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, NAMES))
    return { payload: value, functions: [] }
  const { [NAMES]: names, ...payload } = value as Readonly<Record<string, unknown>>
  return { payload, functions: Array.isArray(names) ? names.filter((one) => typeof one === 'string') : [] }
}
