import { warn } from '../client/known-options.ts'
import type { ServiceInstance } from './services.ts'

/** The functions of an offered object, by name. */
export type Functions = ReadonlyMap<string, (...args: never[]) => unknown>

/** What services with functions need of the connections between pages. */
export interface Calls {
  /**
   * Lets other pages call these functions by this id: the service's name and the instance's.
   * Returns what ends it; calls that run then go on.
   */
  offer(id: string, functions: Functions): () => void
  /** See `Services.get`. `watch`: the instances of the service, now and after each change. */
  get(
    service: string,
    watch: (signal: AbortSignal) => AsyncIterable<readonly ServiceInstance[]>,
    signal: AbortSignal,
  ): Promise<unknown>
}

/** The key in an offer's JSON that holds the names of its functions. */
const NAMES = 'tabkeeper:functions'

/**
 * The functions that the object itself has, bound to it. Not `then`, because the object would be
 * taken for a promise, and not `toJSON`, which is for this page. Warns of other functions.
 */
export function functionsOf(payload: unknown): Functions {
  if (typeof payload !== 'object' || payload === null) return new Map()
  const own = Array.isArray(payload) ? [] : Object.entries(payload)
  const functions: Functions = new Map(
    own.flatMap(([name, value]) =>
      typeof value === 'function' && !/^(then|toJSON)$/.test(name) ? [[name, value.bind(payload)]] : [],
    ),
  )
  const left: string[] = []
  JSON.stringify(payload, function (this: unknown, name, value) {
    if (typeof value === 'function' && !(this === payload && functions.has(name))) left.push(name)
    // The prototypes of plain objects and of arrays have `toLocaleString` themselves.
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

/** Reads what `withNames` has given, or what any page has written. */
export function splitNames(value: unknown): { readonly payload: unknown; readonly functions: readonly string[] } {
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, NAMES))
    return { payload: value, functions: [] }
  const { [NAMES]: names, ...payload } = value as Readonly<Record<string, unknown>>
  return { payload, functions: Array.isArray(names) ? names.filter((one) => typeof one === 'string') : [] }
}
