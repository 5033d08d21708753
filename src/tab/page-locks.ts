/** A Web Lock that this page has requested. The browser releases it if the page dies. */
export interface PageLock {
  /**
   * Resolves when the lock is acquired, or is released before that. Rejects if the browser refuses
   * locks.
   */
  readonly held: Promise<void>
  /** Releases the lock, or cancels the request for it, immediately. */
  release(): void
}

/** Requests a Web Lock, and holds it until it is released or the page ends. */
export function holdLock(name: string): PageLock {
  const over = new AbortController()
  const { signal } = over
  const held = new Promise<void>((resolve, reject) => {
    const hold = async (): Promise<void> => {
      resolve()
      if (!signal.aborted) await new Promise((free) => signal.addEventListener('abort', free))
    }
    navigator.locks
      .request(name, { signal }, hold)
      .catch((error: unknown) => (signal.aborted ? resolve() : reject(error)))
  })
  return { held, release: () => over.abort() }
}

/**
 * Calls `gone` when a Web Lock that another page or worker holds becomes free, which means that its
 * holder has ended.
 */
export function watchLock(name: string, signal: AbortSignal, gone: () => void): void {
  navigator.locks
    .request(name, { mode: 'shared', signal }, () => undefined)
    .then(
      () => {
        if (!signal.aborted) gone()
      },
      // The request was aborted, or the browser refuses locks now. `gone` is then never called, and
      // the caller must detect the holder's end in another way, such as a Worker's `error` event.
      () => undefined,
    )
}
