import type { Keeper } from '../index.ts'
import { acrossSessions } from './reading.ts'

/** The parent of all queues' znodes. The paths of a task's record and leases contain its id. */
export const QUEUES = '/tk/q'

/** Tells a store when to read again, by watching subtrees until the signal aborts. */
export class Changes {
  /** How often events may have been missed, as between two sessions. */
  gaps = 0
  /** True if there was a change since `next` last resolved. */
  #isNew = false
  #failure: { readonly error: unknown } | null = null
  #wake = (): void => undefined

  /** `concerns` selects the events that count. */
  constructor(
    keeper: Keeper,
    roots: readonly string[],
    concerns: (path: string, type: string) => boolean,
    signal: AbortSignal,
  ) {
    const follow = async (root: string): Promise<void> => {
      const notices = await acrossSessions(keeper, signal, () => keeper.watch(root, { recursive: true, signal }))
      // The store does not wait for the watch, because reads also work without a connection. So it
      // may have missed a change.
      this.#changed()
      for await (const { type, path } of notices) {
        if (type === 'resync') this.gaps += 1
        if (type === 'resync' || (type !== 'lost' && concerns(path, type))) this.#changed()
      }
    }
    for (const root of roots)
      follow(root).catch((error: unknown) => {
        this.#failure = { error }
        this.#changed()
      })
    signal.addEventListener('abort', () => this.#changed(), { once: true })
  }

  #changed(): void {
    this.#isNew = true
    this.#wake()
  }

  /** Resolves after a change. Rejects if a watch has failed. */
  async next(): Promise<void> {
    if (!this.#isNew)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    this.#isNew = false
    if (this.#failure !== null) throw this.#failure.error
  }
}
