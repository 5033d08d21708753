// The documented times and limits of workers that no option changes.
import type { TaskContext } from '../../../../src/index.ts'
import { OWN } from '../trace.ts'
import { add, type Case, follow, handlers, MINUTE, numbers, type Scene, timed, vary } from './parts.ts'

const reporting: Scene = async (world) => {
  const { queue } = await world.open()
  const run = async (_: unknown, { progress, log, saveCheckpoint }: TaskContext): Promise<void> => {
    for (const size of [16_382, 16_383])
      await world.trace.outcome(`checkpoint of ${size}`, saveCheckpoint('x'.repeat(size)))
    for (const at of numbers(70)) log(`${at} ${'x'.repeat(at === 69 ? 400 : 0)}`)
    for (const at of numbers(10)) {
      await world.until(3000 + 370 * at)
      progress(at)
    }
    await world.until(10_000)
    throw new Error(OWN + 'x'.repeat(3000))
  }
  const task = await queue.add('run', 0)
  follow(
    world,
    'progress',
    () => task.events(),
    ({ progress }) => progress ?? null,
  )
  await queue.worker({ run })
  await world.until(12_000)
  const { log, failure } = await task.report()
  world.trace.set('log', {
    first: log[0],
    lines: log.length,
    last: log.at(-1)?.length,
    message: failure?.message.length,
  })
}

const idleRunners: Scene = async (world) => {
  const { queue } = await world.open()
  const start = (): Worker => {
    const runner = world.runner(handlers(world))
    const { terminate } = runner
    runner.terminate = () => {
      world.mark('ends of runners')
      terminate()
    }
    return runner
  }
  await queue.worker(start, { slots: 3 })
  for (const _ of numbers(3)) await add(world, queue, { label: 'task' })
  await world.until(5 * MINUTE)
}

/** A handler ignores the abort of its signal, and so keeps its slot for a while. */
const ignoring: Scene = async (world) => {
  const { queue } = await world.open()
  await queue.worker({ ...handlers(world), stuck: () => new Promise(() => {}) })
  await queue.add('stuck', 0, { timeout: 1000 })
  await add(world, queue, { label: 'next' })
  await world.until(3 * MINUTE)
}

/** After a failure, the task waits for the other worker, which is busy. */
const avoiding: Scene = async (world) => {
  const { queue } = await world.open()
  await (await world.open()).queue.worker(handlers(world, 'busy'))
  await add(world, queue, { label: 'long', ms: MINUTE })
  await world.until(1000)
  await queue.worker(handlers(world, 'free'))
  await add(world, queue, { label: 'subject', fails: true }, { retry: 1 })
  await world.until(30_000)
}

const unloadable: Scene = async (world) => {
  const { queue } = await world.open()
  const load = (): never => {
    world.mark('loads')
    throw new Error(`${OWN}no model`)
  }
  await queue.worker({ run: (_, { setup }) => setup(load) })
  await timed(world, 'the result', async () => (await queue.map('run', [0])).result())
}

export const DEFAULTS: readonly Case[] = vary('TaskQueue.worker', {
  reporting,
  idleRunners,
  ignoring,
  avoiding,
  unloadable,
})
