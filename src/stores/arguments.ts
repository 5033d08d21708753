// Checks the arguments of the functions that create stores. Names and paths are checked by the
// keeper, so their errors appear in a store's state.
import { type Keeper, KeeperError } from '../index.ts'
import { nameOf } from './queue.ts'
import type { KeeperOrPromise } from './store.ts'

export const badArgument = (path: string, message: string): KeeperError =>
  new KeeperError('BadArguments', message, { path })

export function checkKeeper(keeper: KeeperOrPromise): void {
  const given = keeper as Partial<Keeper & PromiseLike<Keeper>> | null | undefined
  if (typeof given?.then === 'function' || typeof given?.onState === 'function') return
  throw badArgument('keeper', 'the first argument of a store must be a keeper, or the promise from Keeper.open')
}

/** Returns the name of the queue. */
export function checkQueue(queue: string | { readonly name: string }): string {
  const name = nameOf(queue)
  if (typeof name === 'string') return name
  throw badArgument('queue', 'queue must be the name of a queue, or what keeper.queue returns')
}

/** Returns the options, unless one that is not undefined is missing from `known`. */
export function checkOptions<O extends object>(options: O, known: readonly (keyof O & string)[]): O {
  const remedy = `this store has the options ${known.join(', ')}`
  if (typeof options !== 'object' || options === null)
    throw badArgument('options', `options must be an object; ${remedy}`)
  const unknown = Object.entries(options).find(
    ([name, value]) => value !== undefined && !(known as readonly string[]).includes(name),
  )?.[0]
  if (unknown !== undefined) throw badArgument(unknown, `${unknown} is not an option; ${remedy}`)
  return options
}
