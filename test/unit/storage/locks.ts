import type { Locks } from '../../../src/storage/locks.ts'

/**
 * The Web Locks of one browser, in memory: granted in their order, and to one holder at a time even
 * in shared mode.
 */
export class MemoryLocks implements Locks {
  readonly #tails = new Map<string, Promise<unknown>>()
  readonly #held = new Map<string, number>()
  readonly #modes = new Map<string, string>()
  readonly #pending = new Set<{
    readonly name: string
    readonly mode: string
    readonly signal: AbortSignal | undefined
  }>()

  async request<T>(
    name: string,
    options: { readonly ifAvailable?: boolean; readonly signal?: AbortSignal; readonly mode?: string },
    callback: (lock: object | null) => Promise<T>,
  ): Promise<T> {
    const waiting = this.#held.get(name) ?? 0
    if (options.ifAvailable === true && waiting > 0) return callback(null)
    this.#held.set(name, waiting + 1)
    const request = { name, mode: options.mode ?? 'exclusive', signal: options.signal }
    this.#pending.add(request)
    const granted = (this.#tails.get(name) ?? Promise.resolve()).then(() => {
      this.#pending.delete(request)
      options.signal?.throwIfAborted()
      this.#modes.set(name, request.mode)
      return callback({ name })
    })
    this.#tails.set(
      name,
      granted.catch(() => {}),
    )
    try {
      return await granted
    } finally {
      this.#held.set(name, (this.#held.get(name) ?? 1) - 1)
    }
  }

  async query() {
    return {
      held: [...this.#held]
        .filter(([, count]) => count > 0)
        .map(([name]) => ({ name, mode: this.#modes.get(name) ?? 'exclusive' })),
      pending: [...this.#pending].filter(({ signal }) => !signal?.aborted).map(({ name, mode }) => ({ name, mode })),
    }
  }
}
