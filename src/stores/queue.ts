// Stores and hooks take a queue or its name. The hooks' keys have only the name, because
// `keeper.queue` returns a new object each time, and a component may call it in every render.
import type { Keeper, TaskMap, TaskQueue } from '../index.ts'

export const nameOf = (queue: string | { readonly name: string } | null): string | null =>
  typeof queue === 'object' && queue !== null ? queue.name : queue

/** Returns the queue itself, with its schemas, or opens the queue of that name. */
export const queueOf = <M extends TaskMap<M>>(keeper: Keeper, queue: string | TaskQueue<M> | null): TaskQueue<M> =>
  // Any other value gets the error of an invalid name.
  typeof queue === 'object' && typeof queue?.tasks === 'function' ? queue : keeper.queue<M>(queue as string)
