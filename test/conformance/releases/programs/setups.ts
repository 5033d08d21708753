// Models that do not load: at first, ever, or on one of two devices. Backoff decides how often a
// load fails, so only the successful loads, and the runs that got their model, are counted.
import type { TaskContext } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { OWN } from '../trace.ts'
import { between, family, numbers, oneOf, places, rarely, readJob } from './parts.ts'

const plans = fc.record({
  trouble: oneOf('outage', 'missing', 'NonRetryable', 'caught', 'phone', 'phone and pause', 'password'),
  place: places,
  isJob: fc.boolean(),
  size: between(3, 8),
  isOrdered: rarely,
  runsOnce: rarely,
})

export const setups = family(plans, async (world, { trouble, place, isJob, size, isOrdered, runsOnce }) => {
  const { trace, time, library } = world
  const { queue, work } = await world.open()
  if (isOrdered) await queue.configure({ eachGroup: { ordered: true } })
  let firstLoadAt: number | undefined
  const load = (device: string, at: number): string => {
    firstLoadAt ??= time.now()
    if (trouble === 'NonRetryable') throw new library.NonRetryable(`${OWN}no licence`)
    if (trouble === 'password' && at === 0) throw new Error(`${OWN}wrong password`)
    const isOut = trouble === 'outage' && time.now() < firstLoadAt + 3000
    if (isOut || device === 'phone' || trouble === 'missing' || trouble === 'caught') throw new Error(`${OWN}no model`)
    trace.count('loads')
    return 'model'
  }
  const module = (device: string) => () => ({
    infer: async (at: number, { setup }: TaskContext): Promise<string> => {
      const loading = setup(() => load(device, at))
      const model = await (trouble === 'caught' ? loading.catch(() => 'fallback') : loading)
      if (trouble !== 'password' || at > 0) trace.count(`runs of items.${at}`)
      if (trouble === 'phone and pause' && at === 0) worker.pause()
      await time.sleep(1000)
      return `${model} ${at}`
    },
  })
  const worker = await work(place, module('laptop'))
  const options = { maxCrashes: runsOnce ? 0 : 3 }
  const runTask = async (at: number): Promise<void> =>
    trace.outcome(`outcome of items.${at}`, (await queue.add('infer', at, options)).result())
  if (trouble === 'password') {
    // Timing decides whether the first task gets the second one's model, so it is not observed.
    await queue.add('infer', 0, options)
    return runTask(1)
  }
  const reading = isJob
    ? readJob(world, 'items', await queue.map('infer', numbers(size), options))
    : Promise.all(numbers(size).map(runTask))
  if (trouble.startsWith('phone')) {
    while (trace.seen['loads'] === undefined) await time.sleep(100)
    await (await world.open('phone')).work(place, module('phone'))
    await world.pause(180_000)
    worker.resume()
  }
  await reading
})
