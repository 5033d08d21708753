import { abortedBySignal, type KeeperError } from '../base/errors.ts'
import { onAbort } from './abort.ts'
import type { ClientState, StateChange } from './api.ts'
import { microtask } from './microtask.ts'

type Listener = (change: StateChange) => void

/** The listeners of a client's state, and the calls that wait until it is connected. */
export class StateListeners {
  readonly #onError: (error: unknown) => void
  readonly #listeners = new Set<{ readonly listener: Listener }>()
  readonly #waiting = new Set<(error: KeeperError | null) => void>()
  #end: KeeperError | null = null

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError
  }

  add(listener: Listener, signal?: AbortSignal): void {
    if (signal?.aborted) return
    const entry = { listener }
    this.#listeners.add(entry)
    signal?.addEventListener('abort', () => this.#listeners.delete(entry), { once: true })
  }

  /**
   * Resolves when the client is connected; `state` is its current state. Rejects with the error
   * that was passed to `end`, or with Aborted.
   */
  connected(state: ClientState, signal?: AbortSignal): Promise<void> {
    if (state === 'connected') return Promise.resolve()
    if (this.#end !== null) return Promise.reject(this.#end)
    return new Promise((resolve, reject) => {
      const settle = (error: KeeperError | null): void => {
        this.#waiting.delete(settle)
        signal?.removeEventListener('abort', abort)
        if (error === null) resolve()
        else reject(error)
      }
      const abort = (): void => settle(abortedBySignal(signal))
      if (signal?.aborted) return abort()
      if (signal !== undefined) onAbort(signal, abort)
      this.#waiting.add(settle)
    })
  }

  notify(change: StateChange): void {
    if (change.state === 'connected') for (const settle of [...this.#waiting]) settle(null)
    for (const { listener } of [...this.#listeners]) {
      try {
        listener(change)
      } catch (error) {
        this.#onError(error)
      }
    }
  }

  /** Rejects all current and future waits for a connection. Only the first error is kept. */
  end(error: KeeperError): void {
    this.#end ??= error
    for (const settle of [...this.#waiting]) settle(this.#end)
  }
}

/**
 * Rethrows the error of an application's listener as an uncaught error, as DOM events do. It
 * returns immediately, so the caller continues.
 */
export const uncaught = (error: unknown): void =>
  microtask(() => {
    throw error
  })
