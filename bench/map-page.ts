// The functions that `npm run bench -- map` evaluates in its pages. Each must be self-contained.

/** `read` sums a Blob of 10 kB, `copy` reads it and returns a new one, `negate` maps 40 kB of floats. */
export type Kind = 'read' | 'copy' | 'negate'

export const HANDLERS = `{
  read: async (file) => new Uint8Array(await file.arrayBuffer()).reduce((a, b) => a + b, 0),
  copy: async (file) => new Blob([await file.arrayBuffer()]),
  negate: (floats) => floats.map((x) => -x),
}`

/** Starts two Web Workers with `source`: for the page's keeper, or as a guest if there is a link. */
export async function offer({ source, link }: { readonly source: string; readonly link?: string }): Promise<void> {
  const url = URL.createObjectURL(new Blob([source], { type: 'text/javascript' }))
  const start = (): Worker => new Worker(url, { type: 'module' })
  if (link === undefined) await window.keeper.queue('q').worker(start, { slots: 2 })
  else await window.tabkeeper.workFor(link, start, { slots: 2 })
}

export interface Round {
  readonly kind: Kind
  readonly count: number
  /** The handlers' source, if the work is done without Tabkeeper. */
  readonly byHand?: string
}

/**
 * Resolves with the milliseconds for each item. By hand, each of two Web Workers gets one item at a
 * time, and inputs and results go into IndexedDB in strict transactions of 100.
 */
export async function measure({ kind, count, byHand }: Round): Promise<number> {
  const inputs = Array.from({ length: count }, () => {
    const bytes = crypto.getRandomValues(new Uint8Array(10_000))
    return kind === 'negate' ? new Float32Array(bytes) : new Blob([bytes])
  })
  let results: unknown[] = []
  let took = 0
  if (byHand === undefined) {
    const began = performance.now()
    const job = await window.keeper.queue('q').map(kind, inputs)
    results = await job.result({ timeout: 20_000 + 150 * count })
    took = performance.now() - began
    await job.delete()
  } else {
    const source = `const all = ${byHand}; onmessage = async ({ data }) => postMessage(await all.${kind}(data))`
    const workers = [1, 2].map(() => new Worker(URL.createObjectURL(new Blob([source]))))
    const call = (worker: Worker, input: unknown): Promise<unknown> =>
      new Promise((resolve) => {
        worker.onmessage = ({ data }) => resolve(data)
        worker.postMessage(input)
      })
    const opening = indexedDB.open(crypto.randomUUID())
    opening.onupgradeneeded = () => opening.result.createObjectStore('items', { autoIncrement: true })
    await new Promise((resolve) => opening.addEventListener('success', resolve))
    const put = (values: readonly unknown[]): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const transaction = opening.result.transaction('items', 'readwrite', { durability: 'strict' })
        for (const value of values) transaction.objectStore('items').put(value)
        transaction.oncomplete = resolve
        transaction.onabort = () => reject(transaction.error)
      })
    let next = 0
    const work = async (worker: Worker): Promise<void> => {
      while (next < count) {
        const from = next
        next += 100
        const some = inputs.slice(from, next)
        await put(some)
        for (const [at, input] of some.entries()) results[from + at] = await call(worker, input)
        await put(results.slice(from, from + some.length))
      }
    }
    await Promise.all(workers.map((worker) => call(worker, inputs[0])))
    const began = performance.now()
    await Promise.all(workers.map(work))
    took = performance.now() - began
    for (const worker of workers) worker.terminate()
  }
  const sumOf = async (value: unknown): Promise<number> => {
    if (typeof value === 'number') return value
    const numbers = value instanceof Blob ? new Uint8Array(await value.arrayBuffer()) : (value as Float32Array)
    return Math.abs([...numbers].reduce((a, b) => a + b))
  }
  for (let at = count - 1; at >= 0; at -= 97) {
    if ((await sumOf(results[at])) !== (await sumOf(inputs[at]))) throw new Error(`Result ${at} is wrong.`)
  }
  return took / count
}
