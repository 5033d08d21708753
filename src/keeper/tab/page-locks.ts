export interface PageLock {
  /** Resolves when the lock is held, or was released before. Rejects if the browser grants none. */
  readonly held: Promise<void>
  /** Releases the lock, or ends the wait for it, at once. */
  release(): void
}

/** Asks for a lock, and holds it until it is released or the page ends. */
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

/** Calls back when the lock is free. A process holds it now; when it is free, that is dead. */
export function watchLock(name: string, signal: AbortSignal, gone: () => void): void {
  navigator.locks
    .request(name, { mode: 'shared', signal }, () => undefined)
    .then(
      () => {
        if (!signal.aborted) gone()
      },
      // Aborted, or the browser refuses locks now. Then the worker's own events must be enough.
      () => undefined,
    )
}
