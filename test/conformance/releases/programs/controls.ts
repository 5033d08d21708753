// A user steers a queue: adds duplicates, ends runs, cancels, retries, deletes and pauses. Each step
// settles before the next one, and is followed by a look at every task.
import type { AddOptions, TaskContext, TaskHandle } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { describeError, OWN } from '../trace.ts'
import { family, listOf, oneOf } from './parts.ts'

/** Milliseconds from one step to the next. Delays end between a look and the next step. */
const STEP = 60_000

const OPTIONS = {
  plain: {},
  urgent: { priority: -1 },
  id: { id: 'Größe.pdf' },
  join: { dedup: { key: 'key' } },
  replace: { dedup: { key: 'key', mode: 'replace' } },
  rerun: { dedup: { key: 'key', mode: 'rerun' } },
  debounce: { dedup: { key: 'key', mode: 'debounce' }, delay: 1.4 * STEP },
  throttle: { dedup: { key: 'throttled', throttle: 3.5 * STEP } },
  delay: { delay: 2.5 * STEP },
  expires: { expires: 2.6 * STEP },
  retry: { retry: { max: 1, backoff: 100 * STEP } },
  requires: { requires: { gpu: 'yes' } },
} satisfies Record<string, AddOptions>

const adds = fc.record({ add: oneOf(...(Object.keys(OPTIONS) as (keyof typeof OPTIONS)[]), 'after', 'after') })
const ends = fc.record({ end: oneOf('return', 'throw') })
const calls = fc.record({ call: oneOf('cancel', 'retry', 'delete', 'runNow'), which: fc.nat(9) })
const commands = fc.record({ command: oneOf('pause', 'resume', 'resume', 'retryDeadLetters') })

const plans = fc.record({
  order: oneOf('none', 'ordered', 'stopOnFailure'),
  steps: listOf(fc.oneof(adds, adds, adds, adds, ends, ends, calls, calls, commands), 10, 20),
})

export const controls = family(plans, async (world, { order, steps }) => {
  const { trace, time } = world
  const { queue } = await world.open()
  // A limit prevents prefetching, which would let timing decide whether an urgent task overtakes.
  await queue.configure(
    order === 'none' ? { concurrency: 1 } : { eachGroup: { ordered: true, stopOnFailure: order === 'stopOnFailure' } },
  )
  let endRun = (_how: string): void => undefined
  const send = async (at: number, { signal }: TaskContext): Promise<number> => {
    trace.append('order of runs', at)
    const how = await new Promise((resolve) => {
      endRun = resolve
      signal.addEventListener('abort', () => resolve(describeError(signal.reason)))
    })
    trace.append(`ends of ${at}`, how)
    if (how !== 'return') throw new Error(OWN + at)
    return at
  }
  await (await world.open()).work('page', () => ({ send }))
  const tasks: TaskHandle<unknown>[] = []
  const take = async (step: (typeof steps)[number], at: number): Promise<unknown> => {
    if ('end' in step) return endRun(step.end)
    if ('command' in step) return queue[step.command]()
    if ('call' in step) return tasks[step.which % tasks.length]?.[step.call]()
    const task = await queue.add('send', at, step.add === 'after' ? { after: tasks.slice(-1) } : OPTIONS[step.add])
    tasks.push(task)
    return tasks.findIndex(({ id }) => id === task.id)
  }
  for (const [at, step] of steps.entries()) {
    const next = time.now() + STEP
    await trace.outcome(`outcome of step ${at}`, take(step, at))
    await world.pause(STEP / 4)
    const reasons = tasks.map((task) => task.report().then(({ reasonCode }) => reasonCode, describeError))
    trace.set(`tasks after step ${at}`, await Promise.all(reasons))
    await world.pause(next - time.now())
  }
})
