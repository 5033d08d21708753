import type { RestartingFiles } from '../task-worker/storage-loss.ts'

/**
 * Returns a view of `files` whose calls reject with the signal's reason once it has aborted. A store
 * knows only that it was closed, whereas the caller needs to know why.
 */
export function filesUntil(files: RestartingFiles, signal: AbortSignal): RestartingFiles {
  const explain = (error: unknown): never => {
    throw signal.reason ?? error
  }
  return new Proxy(files, {
    get(store, name: keyof RestartingFiles): unknown {
      const member = store[name]
      if (typeof member !== 'function') return member
      // `onRestart` returns no promise.
      return (...given: unknown[]): unknown => Reflect.apply(member, store, given)?.catch(explain)
    },
  })
}
