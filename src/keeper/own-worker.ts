import { loadChunk } from './lazy.ts'
import { WorkerUnreachable } from './tab/worker-host.ts'

type MakeWorker = () => Worker

// Keep this on one line, so that every bundler detects the worker.
const fromFile = (): Worker => new Worker(new URL('../../workers/replica.js', import.meta.url), { type: 'module' })

let make: MakeWorker = fromFile

/**
 * Calls `start` with a factory that creates the library's worker from its script file. If the file
 * cannot be loaded, it calls `start` again with a factory that uses an inline copy of the script,
 * and later calls use that copy directly. Rejects with `UpdateNeeded` if the copy cannot be loaded
 * either.
 *
 * The file cannot be loaded if a bundler left it out, or if the library comes from another origin,
 * because browsers do not run cross-origin workers.
 */
export async function withOwnWorker<T>(start: (make: MakeWorker) => Promise<T>): Promise<T> {
  try {
    return await start(make)
  } catch (error) {
    if (!(error instanceof WorkerUnreachable) || make !== fromFile) throw error
    // If the file with the inline copy is missing too, the site has been redeployed since the page
    // was loaded.
    const inline = await loadChunk('the replica', import('./inline-worker.ts'))
    const started = await start(inline.inlineWorker)
    make = inline.inlineWorker
    return started
  }
}
