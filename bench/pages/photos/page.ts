/// <reference types="vite/client" />
import workerpool from 'workerpool'
import { Keeper } from '../../../src/index.ts'
import type { Handler } from './convert.ts'
import poolWorker from './pool-worker.ts?worker&url'

const SLOTS = 2

/** Times are in milliseconds, from before the Web Workers start. */
export interface Conversion {
  readonly took: number
  readonly firstResult: number
  /** The bytes of all results. */
  readonly bytes: number
}

/** Starts to convert the files, and returns a promise for each result, in any order. */
type Start = (handler: Handler, files: readonly File[]) => Promise<readonly Promise<Blob>[]>

async function openQueue() {
  const queue = (await Keeper.open({ ensemble: 'photos' })).queue('photos')
  const module = (): Worker => new Worker(new URL('./task-worker.ts', import.meta.url), { type: 'module' })
  return { queue, offer: () => queue.worker(module, { slots: SLOTS }) }
}

async function openPool(method: 'plain' | 'storing'): Promise<Start> {
  const pool = workerpool.pool(poolWorker, { maxWorkers: SLOTS, workerOpts: { type: 'module' } })
  return async (handler, files) => files.map(async (file) => pool.exec(method, [handler, file]))
}

/** Each does what a page does when it loads, before the user chooses files. */
const CONTENDERS = {
  workerpool: () => openPool('plain'),
  'by hand': () => openPool('storing'),
  async addAll(): Promise<Start> {
    const { queue, offer } = await openQueue()
    return async (name, files) => {
      await offer()
      return (await queue.addAll(files.map((input) => ({ name, input })))).map((task) => task.result())
    }
  },
  async map(): Promise<Start> {
    const { queue, offer } = await openQueue()
    return async (name, files) => {
      const [job] = await Promise.all([queue.map(name, files), offer()])
      const results = job.results()
      return files.map(async () => (await results.next()).value?.value)
    }
  },
}

/** Draws a JPEG of about 1 MB with shapes and grain, and returns it in base64. */
async function drawPhoto(): Promise<string> {
  const canvas = new OffscreenCanvas(1600, 1200)
  const context = canvas.getContext('2d') as OffscreenCanvasRenderingContext2D
  for (let i = 0; i < 80; i++) {
    context.fillStyle = `hsl(${360 * Math.random()} 50% 50% / 0.6)`
    context.beginPath()
    context.arc(1600 * Math.random(), 1200 * Math.random(), 2000 / (1 + i / 4), 0, 7)
    context.fill()
  }
  const image = context.getImageData(0, 0, 1600, 1200)
  image.data.set(image.data.map((value, at) => (at % 4 === 3 ? 255 : value + 38 * (Math.random() - 0.5))))
  context.putImageData(image, 0, 0)
  const bytes = new Uint8Array(await (await canvas.convertToBlob({ type: 'image/jpeg', quality: 0.95 })).arrayBuffer())
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))
}

let start: Start

async function open(name: keyof typeof CONTENDERS): Promise<void> {
  start = await CONTENDERS[name]()
}

async function convertAll(handler: Handler): Promise<Conversion> {
  const began = performance.now()
  const results = await start(handler, [...(document.querySelector('input')?.files ?? [])])
  await Promise.race(results)
  const firstResult = performance.now() - began
  const bytes = (await Promise.all(results)).reduce((sum, { size }) => sum + size, 0)
  return { took: performance.now() - began, firstResult, bytes }
}

const photos = { drawPhoto, open, convertAll }
export type PhotosPage = typeof photos
Object.assign(window, { photos })
