// The options of workers, and of the calls that a handler makes.
import type { TaskContext } from '../../../../src/index.ts'
import { OWN } from '../trace.ts'
import {
  ABORTED,
  abortsAt,
  add,
  type Case,
  handlers,
  LISTENER,
  LONG,
  Made,
  MINUTE,
  numbers,
  type Scene,
  timed,
  vary,
} from './parts.ts'

const busy: Scene = async (world, options) => {
  const { queue } = await world.open()
  for (const at of numbers(5)) await add(world, queue, { label: `task ${at}`, ms: 2000 + 300 * at })
  await add(world, queue, { label: 'demanding' }, { requires: { gpu: true } })
  await world.until(1000)
  await timed(world, 'the call', async () => {
    const worker = await queue.worker(handlers(world), options)
    void timed(world, 'the end', () => worker.ended)
    return worker.slots
  })
  await world.until(20_000)
}

/** The page changes its state while a task runs and another waits. */
const absent =
  (state: 'hidden' | 'frozen'): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    const page = await world.open()
    await page.queue.worker(handlers(world), options)
    for (const at of numbers(2)) await add(world, queue, { label: `task ${at}`, ms: 4000 }, { maxCrashes: 0 })
    await world.until(2000)
    page.setState(state)
    await world.until(10_000)
    page.setState('visible')
    await world.until(30_000)
  }

const offline: Scene = async (world, options) => {
  const page = await world.open()
  await page.queue.worker(handlers(world), options)
  await add(world, page.queue, { label: 'failing', ms: 4000, fails: true })
  await add(world, page.queue, { label: 'next' })
  await world.until(2000)
  page.setOffline(true)
  await world.until(10_000)
  page.setOffline(false)
  await world.until(30_000)
}

/** One worker becomes slow, while another is idle. Each has the options or `speculative`. */
const straggling =
  (subject: 'slow' | 'idle'): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    const start = async (name: string) => {
      const run = async (label: string, { signal }: TaskContext): Promise<string> => {
        if (label === 'subject') world.mark(`starts at the ${name} worker`)
        await world.time.sleep(label === 'subject' && name === 'slow' ? 30_000 : 1000, signal)
        return name
      }
      return (await world.open()).queue.worker({ run }, name === subject ? options : { speculative: true })
    }
    const idle = await start('idle')
    for (const _ of numbers(4)) await (await queue.add('run', 'practice')).result()
    idle.pause()
    await start('slow')
    await world.until(10_000)
    const task = await queue.add('run', 'subject')
    await world.until(10_500)
    idle.resume()
    await timed(world, 'the result', () => task.result())
  }

const renewing =
  (call: 'add' | 'map', size: number): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    const runs: number[] = []
    const start = (): Worker => {
      const at = runs.push(0) - 1
      return world.runner({ run: () => runs.splice(at, 1, Number(runs[at]) + 1) })
    }
    await queue.worker(start, options)
    const inputs = numbers(size)
    if (call === 'map') await (await queue.map('run', inputs)).result()
    else for (const at of inputs) await (await queue.add('run', at)).result()
    world.trace.set('runs of each runner', runs.filter(Boolean))
  }

const loading =
  (loadTime: number): Scene =>
  async (world, options) => {
    const { queue } = await world.open()
    await add(world, queue, { label: 'task' }, { timeout: 2000 })
    const start = (): Worker => world.runner(handlers(world), loadTime)
    void timed(world, 'the call', () => queue.worker(start, options).then(() => {}))
    await world.until(loadTime + 5000)
  }

const closing: Scene = async (world, options) => {
  const { queue } = await world.open()
  const worker = await queue.worker(handlers(world, 'closing'), { slots: 2 })
  await add(world, queue, { label: 'short', ms: 3000 }, { maxCrashes: 0 })
  await add(world, queue, { label: 'long', ms: LONG }, { maxCrashes: 0 })
  await world.until(1000)
  void timed(world, 'the call', () => worker.close(options))
  await world.until(10_000)
  await queue.worker(handlers(world, 'next'), { slots: 2 })
  await world.untilMuchLater(LONG)
  await world.until(LONG + 15_000)
}

const settingUp =
  (place: 'page' | 'runner', loadTime: number): Scene =>
  async (world, { release, ...options }) => {
    const page = await world.open()
    const load = (name: string) => async (): Promise<string> => {
      world.mark(`loads of ${name}`)
      if (name === 'second') await world.time.sleep(loadTime)
      return name
    }
    const run = async (at: number, { setup }: TaskContext): Promise<void> => {
      // Without a key of its own, the second value conflicts with the first.
      if (loadTime < MINUTE) await setup(load('first'))
      await timed(world, `setup ${at}`, () => setup(load('second'), release, options))
    }
    const worker = await page.work(place, () => ({ run }))
    await (await page.queue.map('run', loadTime > MINUTE ? [0] : [0, 1])).result().catch(() => {})
    await world.time.sleep(MINUTE)
    await worker.close()
  }

const throwing: Scene = async (world, { error, message }) => {
  const { queue } = await world.open()
  const { NonRetryable, RetryAfter } = world.library
  const run = (): void => {
    world.mark('starts')
    if (world.trace.count('runs') < 4)
      throw error === 'final' ? new NonRetryable(`${OWN}no`) : new RetryAfter(7000, message)
  }
  await queue.worker({ run })
  const task = await queue.add('run', 0, { retry: 1 })
  await world.until(1000)
  const { reason, reasonCode, fails, failure } = await task.report()
  world.trace.set('report', [reasonCode, fails, `${reason} ${failure?.message}`.includes('too many requests')])
  await timed(world, 'the result', () => task.result())
}

const ERROR_LISTENER = new Made('a listener', (world) => (error: Error, attempt: unknown) => {
  world.mark('the listener')
  world.trace.append('calls of the listener', [error.message, attempt])
})

const failing: Scene = async (world, options) => {
  const { queue } = await world.open()
  await queue.worker({ run: () => Promise.reject(new Error(`${OWN}no`)) }, options)
  const task = await queue.add('run', 0, { id: 'task', retry: 1 })
  await timed(world, 'the result', () => task.result())
}

const call = 'TaskQueue.worker'

export const WORKERS: readonly Case[] = [
  ...vary(
    call,
    { busy },
    {
      slots: [2, 1, 1024, 'cores'],
      labels: [{ gpu: true }, { gpu: 1 }],
      keepAwake: [true, false],
      signal: [abortsAt(4000), ABORTED],
    },
  ),
  ...vary(call, { hidden: absent('hidden') }, { whenHidden: ['pause', 'return', 'keep'] }),
  ...vary(call, { frozen: absent('frozen') }),
  ...vary(call, { offline }, { whileOnline: [true, false] }),
  ...vary(call, { straggling: straggling('slow'), helping: straggling('idle') }, { speculative: [true, false] }),
  ...vary(call, { renewing: renewing('add', 7), renewingInJob: renewing('map', 40) }, { renewAfter: [3, 1, 25] }),
  ...vary(call, { failing }, { onError: [ERROR_LISTENER] }),
  ...vary(call, { lasting: renewing('map', 1100) }),
  ...vary(call, { loading: loading(5000) }, { loadTimeout: [4000, 6000] }),
  ...vary(call, { loadingLong: loading(20 * MINUTE) }),
  ...vary('TaskWorker.close', { closing }, { timeout: [5000, 0, Infinity] }),
  ...(['page', 'runner'] as const).flatMap((place) => [
    ...vary('TaskContext.setup', { [place]: settingUp(place, 3000) }, { key: ['second'] }),
    ...vary(
      'TaskContext.setup',
      { [place]: settingUp(place, 3000) },
      { release: [LISTENER] },
      { base: { key: 'own' } },
    ),
    ...vary('TaskContext.setup', { [`slow ${place}`]: settingUp(place, 10 * MINUTE) }, { timeout: [5000, Infinity] }),
  ]),
  ...vary('RetryAfter.constructor', { throwing }, { message: ['too many requests'] }),
  ...vary('NonRetryable.constructor', { throwing }, {}, { base: { error: 'final' } }),
]
