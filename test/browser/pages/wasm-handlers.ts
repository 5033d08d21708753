import { NotOnThisDevice, serveTasks } from '../../../src/index.ts'

/** A module that exports `f`, which traps from its sixth call on. */
const WEARS_OUT = new Uint8Array([
  0, 97, 115, 109, 1, 0, 0, 0, 1, 4, 1, 96, 0, 0, 3, 2, 1, 0, 6, 6, 1, 127, 1, 65, 0, 11, 7, 5, 1, 1, 102, 0, 0, 10, 20,
  1, 18, 0, 35, 0, 65, 1, 106, 36, 0, 35, 0, 65, 5, 74, 4, 64, 0, 11, 11,
])
const wearsOut = new WebAssembly.Instance(new WebAssembly.Module(WEARS_OUT)).exports['f'] as () => void
const name = crypto.randomUUID()
const models = new Set<unknown>()

serveTasks({
  wear(n: number) {
    wearsOut()
    return n
  },
  who: () => name,
  async predict(n: number, { shared, index }) {
    models.add(shared)
    return `${n === 0 ? await shared.model.text() : ''}${index} ${models.size}`
  },
  sum: async (_: unknown, { after }) => (await after()).flat().length,
  async load(address: string) {
    await WebAssembly.compileStreaming(fetch(atob(address)))
  },
  decline() {
    throw new NotOnThisDevice('no GPU')
  },
  flood(_: unknown, { log, progress, saveCheckpoint }) {
    progress('x'.repeat(5000))
    for (let n = 0; n < 200_000; n++) {
      log(`line ${n}`)
      if (n % 10 !== 9) continue
      progress(n)
      void saveCheckpoint(n)
    }
    return saveCheckpoint('last')
  },
  stuck() {
    void Promise.reject(new Error('the codec did not load'))
    return new Promise(() => undefined)
  },
  // Like tesseract.js, this engine rejects the call and also throws from its listener.
  recognize: (image: string) =>
    new Promise((resolve, reject) => {
      setTimeout(() => {
        if (image !== 'broken') return resolve(image)
        reject(new Error('unreadable image'))
        throw new Error('unreadable image')
      })
    }).catch(() => 'unreadable'),
  wait: (ms: number) => new Promise((resolve) => setTimeout(resolve, ms)),
})
