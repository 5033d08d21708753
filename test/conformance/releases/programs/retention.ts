// A visit leaves a job and tasks behind. A later one looks at what is left, and makes the same calls.
import { fc } from '../../../fixtures/fast-check.ts'
import { OWN } from '../trace.ts'
import type { Page } from '../world.ts'
import { between, family, numbers, oneOf, rarely, readJob, SETTLE } from './parts.ts'

const DAY = 86_400_000
/** Milliseconds within which retention has deleted all that is due. */
const SWEEP = 400_000

const plans = fc.record({
  keep: oneOf(0, 3, 3, 1000),
  keepFailed: oneOf(0, 1000),
  /** The job's `keepFor`, or null for the default of seven days. */
  keepForDays: oneOf(null, null, 0, 2),
  /** How the first visit leaves the job. */
  state: oneOf('done', 'done before its iterator', 'failed item', 'open item', 'incomplete'),
  size: between(4, 8),
  tasks: between(0, 5),
  daysAway: oneOf(0, 1, 8, 8, 40),
  deletes: rarely,
  /** If set, a task that no worker takes during the first visit needs the job's results. */
  hasDependent: rarely,
})

export const retention = family(plans, async (world, plan) => {
  const { trace, time, library } = world
  const { keep, keepFailed, keepForDays, state, size } = plan
  const options = { id: 'import', ...(keepForDays !== null && { keepFor: keepForDays * DAY }) }
  const startWorker = (page: Page, visit: number) =>
    page.work('page', () => ({
      row: async (at: number, { signal }) => {
        trace.count(`runs of job.${at}`)
        const isLast = visit === 1 && at === size - 1
        // Items end apart, so that it is clear which are the latest.
        await time.sleep(isLast && state === 'open item' ? DAY : 1000, signal)
        if (isLast && state === 'failed item') throw new library.NonRetryable(`${OWN}bad row`)
        return `row ${at} of visit ${visit}`
      },
    }))
  async function* download(): AsyncGenerator<number> {
    yield* numbers(state === 'incomplete' ? size - 2 : size)
    await time.sleep(4 * SETTLE)
    if (state === 'incomplete') throw new Error(`${OWN}the download broke off`)
  }

  const first = await world.open()
  await first.queue.configure({ keep, keepFailed })
  await startWorker(first, 1)
  const isIterator = state === 'incomplete' || state === 'done before its iterator'
  const job = await first.queue.map('row', isIterator ? download() : numbers(size), options)
  if (plan.hasDependent) await first.queue.add('sum', null, { id: 'sum', after: [job] })
  await trace.outcome('added', job.added)
  await world.pause(4 * SETTLE)
  await first.work('page', () => ({ note: (at: number) => trace.count(`runs of task ${at}`) }))
  for (const at of numbers(plan.tasks)) await (await first.queue.add('note', at, { id: `task-${at}` })).result()
  await first.keeper.close()
  await world.shutDownFor(plan.daysAway * DAY)

  const second = await world.open()
  await world.pause(SWEEP)
  for (const at of numbers(plan.tasks))
    await trace.outcome(`kept task ${at}`, second.queue.handle('note', `task-${at}`).result())
  const found = await second.queue.job('import')
  trace.set('job exists', found !== null)
  trace.set(
    'listed jobs',
    (await second.queue.jobs()).map(({ id }) => id),
  )
  trace.set('kept results', (await found?.progress())?.done ?? 0)
  if (plan.deletes && found) await trace.outcome('deletion', found.delete())
  // Retention must not race with the calls that follow.
  await second.queue.configure({ keep: 1000, keepFailed: 1000 })
  const again = async (): Promise<void> => {
    const job = await second.queue.map('row', numbers(size), options)
    await Promise.all([readJob(world, 'job', job), startWorker(second, 2)])
  }
  await trace.outcome('second map', again())
  if (!plan.hasDependent) return
  await second.work('page', () => ({ sum: (_: unknown, { after }) => after() }))
  await trace.outcome('outcome of the dependent', second.queue.handle('sum', 'sum').result({ timeout: 4 * SETTLE }))
})
