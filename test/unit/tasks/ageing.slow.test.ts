// Months pass between visits that add jobs and plain tasks, first under an earlier release.

import { expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { type Release, releasesSince } from '../../simulation/tasks/releases.ts'
import { AgeingTabs, DAY, Gate } from './ageing-tabs.ts'
import { numbers } from './executor-tabs.ts'
import { type FilePage, photo } from './file-queue-tabs.ts'

const KEEP_FOR = 7 * DAY
/** How many items the endless job gets in each visit. */
const FEED = 15

interface JobPlan {
  readonly size: number
  /** An `unfinished` job is a collection whose last item ends only in the next visit. */
  readonly kind: 'collection' | 'iterator' | 'unfinished'
}

interface Visit {
  readonly days: number
  readonly jobs: readonly JobPlan[]
  readonly tasks: number
}

interface History {
  /** A small `keep` makes small jobs large. Null is the default of 1000. */
  readonly keep: number | null
  readonly before: readonly Visit[]
  readonly after: readonly Visit[]
}

interface AddedJob extends JobPlan {
  readonly id: string
  /** A time just before its last item ended. */
  endedAt: number
  /** True if the earlier release had deleted some of it before the upgrade. */
  isDamaged: boolean
}

const visit = fc.record({
  days: fc.constantFrom(1, 5, 8, 40, 200),
  jobs: fc.array(
    fc.record({ size: fc.constantFrom(1, 4, 12, 60), kind: fc.constantFrom('collection', 'iterator', 'unfinished') }),
    { maxLength: 3 },
  ),
  tasks: fc.constantFrom(0, 3, 25),
})
const history: fc.Arbitrary<History> = fc.record({
  keep: fc.constantFrom(0, 10, 30),
  before: fc.array(visit, { maxLength: 3 }),
  after: fc.array(visit, { minLength: 2, maxLength: 4 }),
})

/** Yields the numbers slowly enough that items end before the head gets its total. */
async function* slowly({ tab }: FilePage, size: number): AsyncGenerator<number> {
  yield* numbers(size)
  await sleep(tab.clock, 500)
}

class Application {
  readonly #tabs: AgeingTabs
  readonly #page: FilePage
  readonly #jobs: AddedJob[] = []
  /** When the endless job got its items. */
  readonly #fedAt: number[] = []
  #nextVisit = new Gate()

  constructor(tabs: AgeingTabs, page: FilePage) {
    this.#tabs = tabs
    this.#page = page
  }

  async start(keep: number | null, adding: FilePage): Promise<void> {
    const { queue } = this.#page
    const item = async (input: number | { readonly late: number }): Promise<unknown> => {
      if (typeof input !== 'number') await this.#nextVisit.promise
      const n = typeof input === 'number' ? input : input.late
      return n % 5 === 0 && n < 60 ? photo(String(n)) : String(n)
    }
    if (keep !== null) await this.#tabs.until(queue.configure({ keep }))
    await this.#tabs.until(queue.worker({ item, plain: () => 1 }, { slots: 8 }))
    await this.#tabs.until(adding.queue.map('plain', this.#feed(), { id: 'endless', batches: false }))
  }

  async *#feed(): AsyncGenerator<number> {
    for (;;) {
      await this.#nextVisit.promise
      this.#fedAt.push(this.#tabs.server.wall)
      yield* numbers(FEED)
    }
  }

  async work({ jobs, tasks }: Visit, adding: FilePage): Promise<void> {
    const tabs = this.#tabs
    const { wall } = tabs.server
    for (const job of this.#jobs) job.endedAt = Math.min(job.endedAt, wall)
    this.#nextVisit.resolve()
    this.#nextVisit = new Gate()
    for (const { size, kind } of jobs) {
      const id = `job-${this.#jobs.length}`
      const isLate = kind === 'unfinished'
      const list = isLate ? [...numbers(size - 1), { late: size - 1 }] : numbers(size)
      // Beyond the default limit, each item is a task, as it is with a slow handler.
      const options = { id, batches: size < 1000 }
      const job = await tabs.until(adding.queue.map('item', kind === 'iterator' ? slowly(adding, size) : list, options))
      await tabs.until<unknown>(isLate ? job.added : job.result())
      this.#jobs.push({ id, size, kind, endedAt: isLate ? Number.POSITIVE_INFINITY : wall, isDamaged: false })
    }
    await tabs.until(Promise.all(numbers(tasks).map((n) => adding.queue.add('plain', n))))
    await tabs.settle()
  }

  async noteDamage(): Promise<void> {
    for (const job of this.#jobs) {
      const found = await this.#tabs.until(this.#page.queue.job(job.id))
      const parts = await this.#tabs.partsOf(this.#page, job.id)
      const items = parts.reduce((sum, id) => sum + Number(/:\d+-(\d+)$/.exec(id)?.[1] ?? 1), 0)
      job.isDamaged = found === null || items < job.size
    }
  }

  async check(keep: number): Promise<void> {
    const tabs = this.#tabs
    const isRecent = (time: number): boolean => tabs.server.wall < time + KEEP_FOR
    for (const { id, size, endedAt, isDamaged } of this.#jobs) {
      // What the earlier release has left of a job stays for `keepFor` too.
      if (isDamaged && isRecent(endedAt + DAY / 2)) continue
      const job = await tabs.until(this.#page.queue.job(id))
      if (job === null) {
        expect(isRecent(endedAt), `${id} was deleted early`).toBe(false)
        expect(await tabs.partsOf(this.#page, id), `${id} was deleted in part`).toEqual([])
        continue
      }
      if (endedAt === Number.POSITIVE_INFINITY) continue
      const results: (File | string)[] = await tabs.until(job.result())
      const texts = await Promise.all(results.map((result) => (typeof result === 'string' ? result : result.text())))
      expect(texts).toEqual(numbers(size).map(String))
    }
    const young = FEED * this.#fedAt.filter((time) => isRecent(time + DAY / 2)).length
    expect((await tabs.partsOf(this.#page, 'endless')).length).toBeLessThanOrEqual(keep + young)
  }

  async deleteListed(): Promise<void> {
    for (const job of await this.#tabs.until(this.#page.queue.jobs())) await this.#tabs.until(job.delete())
    expect(await this.#tabs.countFiles(this.#page), 'files that no listed job has').toBe(0)
  }
}

/** Plays a history, in which the application is upgraded from this release to today's. */
async function play({ keep, before, after }: History, earlier: Release): Promise<void> {
  const tabs = new AgeingTabs()
  try {
    const older = await tabs.page({}, tabs.browser, earlier)
    const newer = await tabs.page({}, tabs.browser)
    const application = new Application(tabs, newer)
    await application.start(keep, before.length > 0 ? older : newer)
    for (const visit of before) {
      await tabs.visitAfter(visit.days, earlier)
      await application.work(visit, older)
    }
    await application.noteDamage()
    const idle = { days: 8, jobs: [], tasks: 0 }
    for (const visit of [...after, idle, idle]) {
      await tabs.visitAfter(visit.days)
      await application.work(visit, newer)
      await application.check(keep ?? 1000)
    }
    await application.deleteListed()
    expect(tabs.problems).toEqual([])
  } finally {
    await tabs.close()
  }
}

test.each(releasesSince('0.7'))(
  'after %s, each job is whole or gone, and an endless job stays bounded',
  async (_, earlier) => {
    const property = fc.asyncProperty(history, (one) => play(one, earlier))
    await fc.assert(property, { numRuns: cases({ ci: 15, nightly: 200 }) })
  },
  600_000,
)

test.each(releasesSince('0.7'))(
  'after %s, that also holds with the default limits',
  async (_, earlier) => {
    const visitWith = (kind: JobPlan['kind']): Visit => ({ days: 40, jobs: [{ size: 1050, kind }], tasks: 25 })
    const before = [visitWith('iterator'), { days: 40, jobs: [], tasks: 3 }]
    await play({ keep: null, before, after: [visitWith('unfinished')] }, earlier)
  },
  120_000,
)
