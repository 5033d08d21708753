// A second keeper leaves in the middle of its work, several times, and the first one finishes it.
import type { TaskContext } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { describeError } from '../trace.ts'
import { between, family, listOf, numbers, oneOf, places, readJob, SETTLE } from './parts.ts'

const plans = fc.record({
  place: places,
  isJob: fc.boolean(),
  size: between(1, 4),
  maxCrashes: oneOf(0, 0, 1, 3),
  retry: between(0, 1),
  exits: listOf(oneOf('crash', 'crash', 'close', 'close the worker', 'finish', 'freeze', 'reconnect'), 1, 4),
})

export const departures = family(plans, async (world, { place, isJob, size, maxCrashes, retry, exits }) => {
  const { trace, time } = world
  const { queue, work } = await world.open()
  const options = { maxCrashes, retry }
  const module = (who: string, duration: number) => () => ({
    convert: async (at: number, { signal, checkpoint, saveCheckpoint, setup }: TaskContext): Promise<unknown> => {
      trace.append(`runs of items.${at}`, who)
      await setup(() => trace.count(`loads of ${who}`))
      await saveCheckpoint(who)
      await time.sleep(duration, signal).catch((reason) => {
        // A runner may be terminated before its handler learns why.
        if (place === 'page') trace.append(`aborts of items.${at}`, describeError(reason))
        throw reason
      })
      return { at, who, checkpoint }
    },
  })
  const runTask = async (at: number): Promise<void> =>
    trace.outcome(`outcome of items.${at}`, (await queue.add('convert', at, options)).result())
  const reading = isJob
    ? readJob(world, 'items', await queue.map('convert', numbers(size), options))
    : Promise.all(numbers(size).map(runTask))
  await world.pause(SETTLE)
  for (const [visit, exit] of exits.entries()) {
    const visitor = await world.open('phone')
    const worker = await visitor.work(place, module(`visitor ${visit}`, 3 * SETTLE))
    await world.pause(SETTLE)
    if (exit === 'crash') await visitor.crash()
    else if (exit === 'close') await visitor.keeper.close()
    else if (exit === 'close the worker') await worker.close({ timeout: 100 })
    else if (exit === 'freeze') visitor.setState('frozen')
    else {
      if (exit === 'reconnect') visitor.disconnect(300)
      await Promise.all([worker.close(), world.pause(3 * SETTLE)])
    }
    await world.pause(SETTLE)
  }
  await work(place, module('owner', 0))
  await reading
})
