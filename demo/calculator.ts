import type { TileInput } from './mandelbrot.ts'
import type { TileAnswer } from './tile-worker.ts'
import type { Painter } from './tiles.ts'

type Waiting = { readonly resolve: (bytes: Uint8Array) => void; readonly reject: (error: Error) => void }

/** The number of threads for a device with only one page. The inviting page has three tabs. */
export const DEVICE_THREADS: number = Math.min(3, navigator.hardwareConcurrency || 1)

/** A Web Worker that computes tiles one after the other. */
class Thread {
  readonly #worker = new Worker(new URL('./tile-worker.ts', import.meta.url), { type: 'module' })
  readonly #waiting = new Map<number, Waiting>()
  #next = 0

  constructor() {
    this.#worker.addEventListener('message', ({ data }: MessageEvent<TileAnswer>) => {
      const { id, bytes, error } = data
      if (bytes === null) this.#waiting.get(id)?.reject(new Error(error))
      else this.#waiting.get(id)?.resolve(bytes)
      this.#waiting.delete(id)
    })
    this.#worker.addEventListener('error', () => this.#fail(new Error('The computing worker stopped.')))
  }

  get load(): number {
    return this.#waiting.size
  }

  compute(input: TileInput, picture: Blob | null): Promise<Uint8Array> {
    const id = this.#next++
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject })
      this.#worker.postMessage({ id, input, picture })
    })
  }

  terminate(): void {
    this.#worker.terminate()
    this.#fail(new Error('The computing worker was ended.'))
  }

  #fail(error: Error): void {
    for (const { reject } of this.#waiting.values()) reject(error)
    this.#waiting.clear()
  }
}

/** The threads in which one member or guest computes tiles. */
export class Calculator {
  readonly #threads: readonly Thread[]
  #isTerminated = false

  constructor(threads: number) {
    this.#threads = Array.from({ length: threads }, () => new Thread())
  }

  /** Returns the handler that paints as `name`. It calls `began` at the start of each tile. */
  painter(name: number, labels: Painter['labels'], began: (run: string, tile: number) => void): Painter {
    return {
      paint: async (tile, { shared }) => {
        const { run, samples, photo } = shared
        // A killed member may still start a tile that it had fetched, but it will not paint it.
        if (!this.#isTerminated) began(run, tile)
        const thread = this.#threads.reduce((least, one) => (one.load < least.load ? one : least))
        return { name, bytes: await thread.compute({ run, tile, samples }, photo) }
      },
      // The extra tile waits in a thread, which is thus not idle while a result is committed.
      slots: this.#threads.length + 1,
      labels,
    }
  }

  /** Ends the threads. The tiles that are not done fail. */
  terminate(): void {
    this.#isTerminated = true
    for (const thread of this.#threads) thread.terminate()
  }
}
