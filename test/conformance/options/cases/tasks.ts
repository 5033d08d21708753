// The options of a task. Each scene runs with every call that accepts them.
import { OWN } from '../trace.ts'
import type { World } from '../world.ts'
import {
  ABORTED,
  abortsAt,
  add,
  type Case,
  collect,
  DAY,
  FILLER,
  HOUR,
  handlers,
  LISTENER,
  LONG,
  Made,
  MINUTE,
  numbers,
  type Options,
  type Queue,
  type Scene,
  timed,
  vary,
  type Work,
} from './parts.ts'

/** Adds one task or item with the options, and records its end. */
type Submit = (world: World, queue: Queue, work: Work, options: Options) => Promise<unknown>

const addAll = async (world: World, queue: Queue, input: Work, options: Options, ofAll?: Options): Promise<void> => {
  const batch = await queue.addAll([{ name: 'run', input, options }], ofAll)
  void timed(world, `the result of ${input.label}`, () => batch.result())
}

const map: Submit = async (world, queue, work, options) => {
  const job = await queue.map('run', [work], options)
  void timed(world, `the result of ${work.label}`, () => job.result())
  await job.added
}

/** Makes the work an item of a batch. */
const mapInBatch: Submit = async (world, queue, work, options) => {
  const job = await queue.map('run', [...numbers(24).map(() => FILLER), work], options)
  void timed(world, `the result of ${work.label}`, () => job.result().then(({ length }) => length))
  await job.added
}

const schedule: Submit = async (world, queue, input, options) => {
  const times = { every: 300 * DAY, start: world.time.wallTime() + 100 }
  await queue.schedule(input.label, times, { name: 'run', input, options })
  await world.time.sleep(200)
  const newest = (await collect(queue.tasks({ order: 'added' }))).at(-1)
  void timed(world, `the result of ${input.label}`, () => queue.handle('run', String(newest?.id)).result())
}

function scenesOf(submit: Submit) {
  /** Submits the task `subject` at 1 s, in a page that has a worker, and waits until `end`. */
  const alone =
    (work: Omit<Work, 'label'>, end: number): Scene =>
    async (world, options) => {
      const { queue } = await world.open()
      await queue.worker(handlers(world))
      await world.until(1000)
      await timed(world, 'the call', () => submit(world, queue, { label: 'subject', ...work }, options).then(() => {}))
      if (end > LONG) await world.untilMuchLater(LONG)
      await world.until(end)
    }

  const competing: Scene = async (world, options) => {
    const { queue } = await world.open()
    for (const priority of [1, 0, -1]) await add(world, queue, { label: `earlier ${priority}` }, { priority })
    await submit(world, queue, { label: 'subject' }, options)
    for (const priority of [-1, 0, 1]) await add(world, queue, { label: `later ${priority}` }, { priority })
    await world.until(1000)
    await queue.worker(handlers(world))
    await world.until(10_000)
  }

  const labelled: Scene = async (world, options) => {
    const { queue } = await world.open()
    await submit(world, queue, { label: 'subject' }, options)
    const labelSets = [{}, { gpu: false }, { gpu: 'true' }, { gpu: true, model: 1 }, { gpu: true, model: 2, more: 0 }]
    for (const [at, labels] of labelSets.entries()) {
      await world.until(2000 * (at + 1))
      await queue.worker(handlers(world, `worker ${at}`), { labels })
    }
    await world.until(15_000)
  }

  const unserved: Scene = async (world, options) => {
    const { queue } = await world.open()
    await submit(world, queue, { label: 'subject' }, options)
    await world.untilMuchLater(LONG)
    await queue.worker(handlers(world))
    await world.time.sleep(5000)
  }

  const crashing: Scene = async (world, options) => {
    await submit(world, (await world.open()).queue, { label: 'subject' }, options)
    for (const at of numbers(6)) {
      await world.until(20_000 * at + 1000)
      const page = await world.open()
      const run = (): Promise<never> => new Promise(() => world.mark('starts'))
      await page.queue.worker({ run })
      await world.until(20_000 * at + 15_000)
      await page.crash()
    }
    await world.time.sleep(5000)
  }

  /** The second run in a runner traps, which may requeue its task. */
  const trapping: Scene = async (world, options) => {
    const page = await world.open()
    const run = ({ label }: Work): string => {
      if (world.trace.count('runs') === 2) throw new WebAssembly.RuntimeError(`${OWN}unreachable`)
      return label
    }
    await page.work('runner', () => ({ run }))
    await add(world, page.queue, { label: 'first' })
    await world.until(1000)
    await submit(world, page.queue, { label: 'subject' }, options)
    await world.until(10_000)
  }

  const spreading: Scene = async (world, options) => {
    const { queue } = await world.open()
    const counts = [0, 0]
    for (const at of counts.keys()) {
      const run = (): Promise<never> => new Promise(() => counts.splice(at, 1, Number(counts[at]) + 1))
      await queue.worker({ run }, { slots: 3 })
    }
    for (const at of numbers(4)) {
      await submit(world, queue, { label: `task${at}` }, options)
      await world.time.sleep(1000)
      world.trace.append('tasks of the busier worker', Math.max(...counts))
    }
  }

  const depending: Scene = async (world, { after, ...options }) => {
    const { queue } = await world.open()
    await queue.worker(handlers(world), { slots: 4 })
    await add(world, queue, { label: 'good', ms: 2000 }, { id: 'good' })
    await add(world, queue, { label: 'bad', ms: 4000, fails: true }, { id: 'bad' })
    await add(world, queue, { label: 'slow', ms: 6000 }, { id: 'slow' })
    const cancelled = await queue.add('run', { label: 'cancelled' }, { id: 'cancelled', delay: HOUR })
    if (after !== undefined) options['after'] = [after].flat()
    await timed(world, 'the call', () => submit(world, queue, { label: 'subject' }, options).then(() => {}))
    await world.until(3000)
    await cancelled.cancel()
    await world.until(15_000)
  }

  /** Calls come while the first task waits for any delay, while it runs, and after its end. */
  const repeatingWith =
    (labelAt: (at: number) => string): Scene =>
    async (world, options) => {
      const { queue } = await world.open()
      await queue.worker(handlers(world), { slots: 8 })
      await queue.add('run', { label: 'other' }, { dedup: { key: 'taken' }, delay: HOUR })
      for (const at of [1000, 1500, 3500, 4000, 13_700, 14_300, 30_000]) {
        await world.until(at)
        const work = { label: labelAt(at), ms: 3200 }
        await timed(world, `call ${at}`, () => submit(world, queue, work, options).then(() => {}))
      }
      await world.until(40_000)
    }
  const repeating = repeatingWith((at) => `task ${at}`)
  const repeatingOneCall = repeatingWith(() => 'task')

  const failing: Scene = async (world, options) => {
    const { queue } = await world.open()
    await queue.worker(handlers(world))
    await world.until(1000)
    await submit(world, queue, { label: 'subject', fails: true }, options)
    await Promise.race([queue.drained(), world.until(12 * MINUTE)])
    await world.time.sleep(1000)
  }

  const withFile: Scene = (world, options) => {
    world.fileTimes = { store: 1000, copy: 5000, open: 400 }
    return alone({ file: new Blob(['x'.repeat(1000)]) }, 30_000)(world, options)
  }

  return {
    quick: alone({}, 20_000),
    slow: alone({ ms: LONG }, LONG + 5000),
    failing,
    competing,
    labelled,
    unserved,
    crashing,
    trapping,
    spreading,
    depending,
    repeating,
    repeatingOneCall,
    withFile,
  }
}

/** The options that all four calls accept. */
function ofItems(call: string, submit: Submit): Case[] {
  const { competing, labelled, failing, crashing, trapping, slow } = scenesOf(submit)
  return [
    ...vary(call, { competing }, { priority: [-1, 1, -2, 2], group: ['own'] }),
    ...vary(call, { competing }, {}, { base: { group: 'own', priority: 5 } }),
    ...vary(call, { labelled }, { requires: [{ gpu: true }, { gpu: true, model: 2 }, { gpu: false }, {}] }),
    ...vary(call, { failing }, { retry: [1, 0, Infinity] }),
    ...vary(call, { failing }, { 'retry.max': [2] }, { base: { retry: { backoff: 500 } } }),
    ...vary(
      call,
      { failing },
      {
        'retry.backoff': [300, 0],
        'retry.backoff.type': ['fixed', 'exponential'],
        'retry.backoff.delay': [100_000],
        'retry.backoff.max': [3000, 500, Infinity],
        'retry.backoff.jitter': [1, 0],
      },
      { base: { retry: { max: 8 } } },
    ),
    ...vary(call, { crashing }, { maxCrashes: [1, 0, Infinity] }),
    ...vary(call, { crashing }, {}, { base: { maxCrashes: 1, retry: 2 } }),
    ...vary(call, { trapping }, { maxCrashes: [0, 1] }),
    ...vary(call, { slow }, { timeout: [5000, 0, Infinity] }),
    ...vary(call, { slow }, {}, { base: { timeout: 5000, retry: 1 } }),
  ]
}

const describing =
  (submit: Submit): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await queue.worker({ run: (_, { meta }) => world.trace.set('meta in the context', meta) })
    await submit(world, queue, { label: 'subject' }, options)
    await world.until(1000)
    world.trace.set('meta in the report', (await collect(queue.tasks()))[0]?.meta)
  }

/** The options that a schedule accepts too. */
function ofScheduledTasks(call: string, submit: Submit): Case[] {
  const { quick, slow, failing, unserved, spreading } = scenesOf(submit)
  return [
    ...ofItems(call, submit),
    ...vary(call, { quick }, { delay: [5000, 0, 100] }),
    ...vary(call, { slow, unserved }, { expires: [5000, 0, Infinity] }),
    ...vary(call, { quick }, { expires: [5500, 3000], timeout: [500, 2000] }, { base: { delay: 5000 } }),
    ...vary(call, { failing }, { expires: [7500] }, { base: { retry: 3, delay: 3000 } }),
    ...vary(call, { spreading }, { affinity: ['model'] }),
    ...vary(call, { describing: describing(submit) }, { meta: [{ title: 'Report' }] }),
  ]
}

const dateAt = (ms: number): Made => new Made(`the Date at ${ms}`, ({ time }) => new Date(time.wallTime() + ms))
const timeAt = (ms: number): Made => new Made(`the time at ${ms}`, ({ time }) => time.wallTime() + ms)

function ofTasks(call: string, submit: Submit): Case[] {
  const { quick, failing, depending, repeating, repeatingOneCall, withFile } = scenesOf(submit)
  const dedup = { key: 'key' }
  return [
    ...ofScheduledTasks(call, submit),
    ...vary(call, { quick }, { runAt: [dateAt(7000), timeAt(9000), dateAt(-DAY)], signal: [ABORTED, abortsAt(1500)] }),
    ...vary(call, { failing }, { runAt: [dateAt(7000)] }, { base: { retry: 1 } }),
    ...vary(
      call,
      { depending },
      {
        after: [['good'], ['good', 'slow'], ['slow', 'bad'], ['cancelled'], ['missing'], []],
        'after.id': ['slow'],
      },
    ),
    ...vary(call, { depending }, { onDepFail: ['run', 'fail'] }, { base: { after: ['bad', 'slow'] } }),
    ...vary(call, { depending }, { onDepFail: ['run'] }, { base: { after: ['cancelled'] } }),
    ...vary(call, { repeating }, { id: ['Größe.pdf'], dedup: [dedup] }),
    ...vary(call, { repeatingOneCall }, { onDuplicate: ['reject', 'join'] }, { base: { id: 'id' } }),
    ...vary(
      call,
      { repeating },
      {
        'dedup.key': ['taken'],
        'dedup.mode': ['reject', 'join', 'replace', 'rerun'],
        'dedup.throttle': [13_000, Infinity],
      },
      { base: { dedup } },
    ),
    ...vary(call, { repeating }, { 'dedup.mode': ['debounce', 'replace', 'rerun'] }, { base: { dedup, delay: 1200 } }),
    ...vary(
      call,
      { repeating },
      { 'dedup.mode': ['reject', 'replace'] },
      { base: { dedup: { ...dedup, throttle: 13_000 } } },
    ),
    ...vary(call, { withFile }, { waitForCopy: [false, true], onProgress: [LISTENER], signal: [abortsAt(1700)] }),
  ]
}

const entries: Scene = async (world, entry) => {
  const { queue } = await world.open()
  await queue.worker({ run: (input) => `run ${input}`, other: (input) => `other ${input}` })
  await timed(world, 'the batch', async () => (await queue.addAll([{ name: 'run', input: 1, ...entry }])).result())
}

const batched = scenesOf(mapInBatch)
const wholeBatch = scenesOf((world, queue, work, options) => addAll(world, queue, work, {}, options))
const ownChoice = scenesOf((world, queue, work, options) => addAll(world, queue, work, { waitForCopy: true }, options))

/**
 * Calls that create their tasks as `add` does run only the defaults and each option's first value.
 */
const withoutBoundaries = (cases: readonly Case[]): Case[] =>
  cases.flatMap((one) => (one.unlike ? [one.unlike, one] : []))

export const TASKS: readonly Case[] = [
  ...ofTasks('TaskQueue.add', add),
  ...withoutBoundaries(ofTasks('TaskQueue.addAll options', addAll)),
  ...vary('TaskQueue.addAll', { entries }, { name: ['other'], input: [2], options: [{ delay: 500 }] }),
  ...vary('TaskQueue.addAll', { withFile: wholeBatch.withFile }, { waitForCopy: [false] }),
  ...vary('TaskQueue.addAll', { ownChoice: ownChoice.withFile }, {}, { base: { waitForCopy: false } }),
  ...withoutBoundaries(ofScheduledTasks('TaskQueue.schedule options', schedule)),
  ...ofItems('TaskQueue.map', map),
  ...vary('TaskQueue.map', { competingInBatch: batched.competing }, { priority: [-1, 1] }),
  ...vary('TaskQueue.map', { labelledInBatch: batched.labelled }, { requires: [{ gpu: true }] }),
  ...vary('TaskQueue.map', { failingInBatch: batched.failing }, { retry: [3] }),
  ...vary('TaskQueue.map', { slowInBatch: batched.slow }, { timeout: [5000] }),
  ...vary('TaskQueue.map', { withFile: scenesOf(map).withFile }, { waitForCopy: [false, true] }),
]
