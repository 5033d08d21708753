// One slot works through good and bad inputs in their order, so the guides determine how often
// each runs, and how often the model loads.
import type { TaskContext } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { OWN } from '../trace.ts'
import { family, listOf, oneOf, rarely, readJob, SETTLE } from './parts.ts'

const TROUBLES = ['no face', 'no face', 'own error', 'poison', 'trap', 'NonRetryable', 'timeout', 'cancelled'] as const

const plans = fc.record({
  place: oneOf('runner', 'runner', 'runner', 'page'),
  isJob: fc.boolean(),
  retry: oneOf(0, 0, 1),
  runsOnce: rarely,
  inputs: listOf(oneOf(...TROUBLES), 1, 3).chain((troubles) =>
    listOf(fc.oneof(oneOf('good'), oneOf(...troubles)), 6, 24),
  ),
})

export const engines = family(plans, async (world, { place, isJob, retry, runsOnce, inputs }) => {
  const { trace, time, library } = world
  const { queue, work } = await world.open()
  // Without this, timing would decide whether a retry or an extra run precedes the next input.
  await queue.configure({ eachGroup: { ordered: true } })
  const detect = async (at: number, { setup, signal, id }: TaskContext): Promise<number> => {
    trace.count(`runs of photos.${at}`)
    const engine = await setup(() => {
      trace.count('loads')
      return { isBroken: false }
    })
    const input = inputs[at]
    engine.isBroken ||= input === 'poison'
    if (engine.isBroken) throw new Error(`${OWN}invalid dimensions`)
    if (input === 'no face') throw new Error(`${OWN}no face found`)
    if (input === 'own error') throw new Error(`${OWN}cannot read photo ${at}`)
    if (input === 'trap') throw new WebAssembly.RuntimeError(`${OWN}unreachable`)
    if (input === 'NonRetryable') throw new library.NonRetryable(`${OWN}not a photo`)
    if (input === 'cancelled' && !isJob) void queue.handle('detect', id).cancel()
    if (input !== 'good') await time.sleep(1e6, signal)
    return at
  }
  await work(place, () => ({ detect }))
  const options = { retry: { max: retry, backoff: 100 }, maxCrashes: runsOnce ? 0 : 3, timeout: 2000 }
  if (isJob) await readJob(world, 'photos', await queue.map('detect', [...inputs.keys()], options))
  else {
    const tasks = await queue.addAll(inputs.map((_, input) => ({ name: 'detect', input, options })))
    await Promise.all(tasks.map((task, at) => trace.outcome(`outcome of photos.${at}`, task.result())))
  }
  await world.pause(SETTLE)
})
