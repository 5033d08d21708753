// The options that only jobs have, and those of reading a job or a task.
import type { TaskContext } from '../../../../src/index.ts'
import { OWN } from '../trace.ts'
import {
  ABORTED,
  abortsAt,
  type Case,
  collect,
  DAY,
  follow,
  HOUR,
  handlers,
  LISTENER,
  Made,
  MINUTE,
  numbers,
  type Scene,
  timed,
  vary,
} from './parts.ts'

const twice: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.worker({
    run: async (at, { shared, index }: TaskContext) => {
      world.mark(`starts of ${at}`)
      await world.time.sleep(1000)
      return [index, shared]
    },
  })
  for (const [at, inputs] of [[0, 1], [0, 1], [2]].entries()) {
    await world.until(1000 + 5000 * at)
    await timed(world, `job ${at}`, async () => (await queue.map('run', inputs, options)).result())
  }
}

/** A second job has one new input. Its option `reuse` is the id of the job to pass. */
const repeating: Scene = async (world, { reuse, ...options }) => {
  const { queue } = await world.open()
  await queue.worker({ run: (at: number) => world.mark(`starts of ${at}`) })
  await timed(world, 'the first job', async () =>
    (await queue.map('run', [0, 1], { id: 'first', ...options })).result(),
  )
  await world.until(5000)
  const earlier = reuse && options['key'] && (await queue.job(reuse))
  await timed(world, 'the second job', async () =>
    (await queue.map('run', [2, 1, 0], { ...options, reuse: earlier })).result(),
  )
}

const described: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.map('run', [0], { id: 'id', ...options })
  await queue.map('run', [0], { id: 'id', meta: 'of the second call' })
  await timed(world, 'meta', async () => (await (await world.open()).queue.job('id'))?.meta)
}

/** An iterator yields an input whenever it is asked, and each item takes two seconds. */
const reading =
  (size: number, hasWorker: boolean): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    if (hasWorker) await queue.worker({ run: () => world.time.sleep(2000) })
    let read = 0
    async function* inputs(): AsyncGenerator<number> {
      for (; read < size; read++) {
        if (hasWorker) await world.time.sleep(300)
        yield read
      }
    }
    await world.until(1000)
    await timed(world, 'the call', async () => {
      const job = await queue.map('run', inputs(), options)
      if (hasWorker) void timed(world, 'added', () => job.added)
      void timed(world, 'the result', () => job.result().then(({ length }) => length))
    })
    for (const at of numbers(16)) {
      await world.until(2050 + 1000 * at)
      world.trace.append('inputs read', read)
    }
  }

const batching: Scene = async (world, options) => {
  const { queue } = await world.open()
  const job = await queue.map('run', numbers(60), options)
  await job.added
  world.trace.set('tasks', (await collect(queue.tasks())).length)
  const run = (at: number): number => {
    if (at === 30 && world.trace.count('runs of item 30') < 3) throw new Error(OWN + at)
    return at
  }
  await queue.worker({ run })
  await world.trace.outcome('result', job.result())
}

/** The job has 18 MB of results. */
const spilling: Scene = async (world, options) => {
  const { queue } = await world.open()
  const run = async (): Promise<string> => {
    await world.time.sleep(400)
    return 'x'.repeat(30_000)
  }
  await queue.worker({ run })
  await queue.map('run', numbers(600), options)
  await queue.drained()
  world.trace.set('tens of results that are files', Math.round(world.filesStored / 10))
}

/** The queue keeps no task for its own sake, so only the job's rules keep it. */
const aging =
  (state: 'done' | 'incomplete'): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await queue.configure({ keep: 0 })
    const worker = await queue.worker(handlers(world))
    async function* inputs(): AsyncGenerator<unknown> {
      yield { label: 'item' }
      await world.time.sleep(2000)
      if (state === 'incomplete') throw new Error(`${OWN}no more`)
    }
    const job = await queue.map('run', state === 'done' ? [{ label: 'item' }] : inputs(), { id: 'id', ...options })
    await timed(world, 'the result', () => job.result())
    await worker.close()
    const limits = [HOUR, 7 * DAY, 30 * DAY, 400 * DAY]
    for (const age of limits.flatMap((limit) => [limit - 10 * MINUTE, limit + 10 * MINUTE])) {
      await world.shutDownFor(age - world.time.now())
      await world.time.sleep(MINUTE)
      world.trace.set(`exists after ${age / MINUTE} minutes`, (await queue.job('id')) !== null)
    }
  }

const results: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.worker(handlers(world), { slots: 4 })
  const job = await queue.map(
    'run',
    [3000, 1000, 4000, 2000].map((ms, at) => ({ label: `item ${at}`, ms, fails: at === 2 })),
  )
  follow(
    world,
    'results',
    () => job.results(options),
    ({ index }) => index,
  )
  follow(
    world,
    'the loop',
    () => job,
    ({ index }) => index,
  )
  await world.until(10_000)
}

const cancelling =
  (what: 'task' | 'job'): Scene =>
  async (world, { reason }) => {
    const { queue } = await world.open()
    await queue.worker(handlers(world))
    const work = { label: 'task', ms: HOUR }
    const handle = what === 'task' ? await queue.add('run', work) : await queue.map('run', [work])
    await world.until(1000)
    await timed(world, 'the call', () => handle.cancel(reason))
    await timed(world, 'the reason', () => handle.result().catch((error) => [error.code, error.reason]))
    await world.until(3000)
  }

const fetching =
  (what: 'result' | 'input' | 'shared'): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    const file = new Blob(['x'.repeat(1000)])
    await queue.worker({ run: () => file })
    const job = await queue.map('other', [0], { id: 'job', shared: file })
    const { id } = await queue.add(what === 'result' ? 'run' : 'other', file, { waitForCopy: false })
    const other = (await world.open('phone')).queue
    await world.until(1000)
    world.fileTimes = { store: 0, copy: 0, open: 6000 }
    await timed(world, 'the call', async () =>
      what === 'shared' ? (await other.job(job.id))?.shared(options) : other.handle('run', id)[what](options),
    )
  }

const FETCHES = { onProgress: [LISTENER], timeout: [2000], signal: [abortsAt(3000), ABORTED] }
const BY_VALUE = new Made('String', () => String)
const call = 'TaskQueue.map'

export const JOBS: readonly Case[] = [
  ...vary(call, { twice }, { id: ['Größe.pdf'], shared: [{ model: 1 }, null, 0], keepAwake: [true, false] }),
  ...vary(call, { repeating }, { key: [BY_VALUE] }, { base: { reuse: 'first' } }),
  ...vary(call, { repeating }, { reuse: ['first', null] }, { base: { key: BY_VALUE } }),
  ...vary(call, { described }, { meta: [{ name: 'a.pdf' }, null, 0] }),
  ...vary(call, { reading: reading(6, true) }, { readAhead: [2, 1, Infinity], signal: [abortsAt(2000), ABORTED] }),
  ...vary(call, { readingFar: reading(1100, false) }),
  ...vary(call, { batching }, { batches: [false, true], retry: [2, 1] }),
  ...vary(call, { spilling }, { spillResults: [false] }),
  ...vary(call, { aging: aging('done') }, { keepFor: [HOUR, 0, 30 * DAY, Infinity] }),
  ...vary(call, { agingIncomplete: aging('incomplete') }, { keepFor: [400 * DAY, HOUR] }),
  ...vary('Job.results', { results }, { ordered: [true, false], signal: [abortsAt(1500), ABORTED] }),
  ...vary('Job.results', { results }, { wait: [false, true] }),
  ...vary('Job.cancel', { cancelling: cancelling('job') }, { reason: ['by the user'] }),
  ...vary('TaskHandle.cancel', { cancelling: cancelling('task') }, { reason: ['by the user'] }),
  ...vary('TaskHandle.result', { fetching: fetching('result') }, FETCHES),
  ...vary('TaskHandle.input', { fetching: fetching('input') }, FETCHES),
  ...vary('Job.shared', { fetching: fetching('shared') }, FETCHES),
]
