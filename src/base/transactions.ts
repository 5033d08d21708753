// Runs IndexedDB transactions in a way that survives two habits of WebKit:
//
// - When iOS suspends the browser, it aborts the running transactions.
// - If a worker ends while a transaction commits, even one that only reads, its connection stays
//   open until the tab is closed (WebKit bug 324094). That blocks upgrades and deletion. It blocks
//   all transactions too if the worker has called `commit`, or has begun a second transaction on
//   that connection.

import pLimit from 'p-limit'
import { swallow } from './debug.ts'

const ATTEMPTS = 3

function wasAborted(error: unknown): boolean {
  const { name, cause } = Object(error) as Partial<Error>
  return name === 'UnknownError' || name === 'AbortError' || (cause !== undefined && wasAborted(cause))
}

/** Calls the idempotent `act`, and repeats it a few times if the browser aborts its transaction. */
export async function retryAborted<T>(act: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await act()
    } catch (error) {
      if (attempt === ATTEMPTS || !wasAborted(error)) throw error
      swallow()(error)
    }
  }
}

/**
 * Runs `act` in the transaction that `begin` returns, with `retryAborted`. Unlike the shortcuts of
 * the package `idb`, it also waits for the end of a transaction that only reads.
 */
export function transact<Tx extends { readonly done: Promise<void>; readonly error: unknown }, T>(
  begin: () => Tx,
  act: (tx: Tx) => Promise<T>,
): Promise<T> {
  return retryAborted(async () => {
    const tx = begin()
    const run = async (): Promise<T> => act(tx)
    const [result, end] = await Promise.allSettled([run(), tx.done])
    if (result.status === 'rejected') throw tx.error ?? result.reason
    if (end.status === 'rejected') throw end.reason
    return result.value
  })
}

export type Schedule = <T>(act: () => Promise<T>) => Promise<T>

/** Returns a function that starts each `act` after the previous one has settled. */
export const oneAtATime = (): Schedule => pLimit(1)
