import { loadChunk } from './lazy.ts'
import { WorkerUnreachable } from './tab/worker-host.ts'

type MakeWorker = () => Worker

// One line, so that every bundler sees it.
const fromFile = (): Worker => new Worker(new URL('../../workers/replica.js', import.meta.url), { type: 'module' })

let make: MakeWorker = fromFile

/**
 * Calls `start` with a function that makes the library's own worker from its file. If that cannot
 * be loaded, it calls `start` again, with one that makes the worker from a copy in the package;
 * later calls use the copy at once. The file cannot be loaded if a bundler left it out, or if the
 * library comes from another origin: browsers run no workers of other origins. Rejects with
 * `UpdateNeeded` if the copy cannot be loaded either.
 */
export async function withOwnWorker<T>(start: (make: MakeWorker) => Promise<T>): Promise<T> {
  try {
    return await start(make)
  } catch (error) {
    if (!(error instanceof WorkerUnreachable) || make !== fromFile) throw error
    // Where this one is missing as well, the site has other files now than this page was made for.
    const inline = await loadChunk('the replica', import('./inline-worker.ts'))
    const started = await start(inline.inlineWorker)
    make = inline.inlineWorker
    return started
  }
}
