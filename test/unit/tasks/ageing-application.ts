// An application whose visits add jobs and plain tasks, with months between them.

import { expect } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { type AgeingTabs, DAY, Gate } from './ageing-tabs.ts'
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

export interface Visit {
  readonly days: number
  readonly jobs: readonly JobPlan[]
  readonly tasks: number
}

interface AddedJob extends JobPlan {
  readonly id: string
  /** A time just before its last item ended. Null while that item is open. */
  endedAt: number | null
  /** True if the earlier release had deleted some of it before the upgrade. */
  isDamaged: boolean
}

/** What the application remembers across an upgrade. */
export interface Notes {
  /** A small `keep` makes small jobs large. Null is the default of 1000. */
  keep: number | null
  readonly jobs: AddedJob[]
  /** When the endless job got its items. */
  readonly fedAt: number[]
}

const visitAfter = (days: number, tasks: number, ...jobs: [number, JobPlan['kind']][]): Visit => ({
  days,
  tasks,
  jobs: jobs.map(([size, kind]) => ({ size, kind })),
})

/** The visits that each release has recorded. */
export const PASTS: Record<string, { readonly keep: number | null; readonly visits: readonly Visit[] }> = {
  young: { keep: 0, visits: [visitAfter(1, 3, [4, 'iterator'], [12, 'collection'], [60, 'unfinished'])] },
  expired: {
    keep: 0,
    visits: [visitAfter(1, 0, [12, 'unfinished'], [60, 'iterator']), visitAfter(8, 3, [1, 'collection'])],
  },
  crowded: {
    keep: 10,
    visits: [
      visitAfter(5, 25, [60, 'collection'], [4, 'unfinished']),
      visitAfter(5, 3, [12, 'iterator']),
      visitAfter(5, 0, [1, 'unfinished']),
    ],
  },
  old: {
    keep: 30,
    visits: [
      visitAfter(1, 0, [60, 'iterator'], [12, 'collection']),
      visitAfter(200, 3, [12, 'unfinished']),
      visitAfter(40, 0),
    ],
  },
  large: { keep: null, visits: [visitAfter(40, 25, [1050, 'iterator']), visitAfter(40, 3)] },
}

/** Yields the numbers slowly enough that items end before the head gets its total. */
async function* slowly({ tab }: FilePage, size: number): AsyncGenerator<number> {
  yield* numbers(size)
  await sleep(tab.clock, 500)
}

export class Application {
  readonly #tabs: AgeingTabs
  readonly #page: FilePage
  readonly notes: Notes
  #nextVisit = new Gate()

  constructor(tabs: AgeingTabs, page: FilePage, notes: Notes = { keep: null, jobs: [], fedAt: [] }) {
    this.notes = notes
    this.#tabs = tabs
    this.#page = page
  }

  async start(keep: number | null = this.notes.keep): Promise<void> {
    const { queue } = this.#page
    const item = async (input: number | { readonly late: number }): Promise<unknown> => {
      if (typeof input !== 'number') await this.#nextVisit.promise
      const n = typeof input === 'number' ? input : input.late
      return n % 5 === 0 && n < 60 ? photo(String(n)) : String(n)
    }
    this.notes.keep = keep
    if (keep !== null) await this.#tabs.until(queue.configure({ keep }))
    await this.#tabs.until(queue.worker({ item, plain: () => 1 }, { slots: 8 }))
    await this.#tabs.until(queue.map('plain', this.#feed(), { id: 'endless', batches: false }))
  }

  async *#feed(): AsyncGenerator<number> {
    // After an upgrade, the job resumes with the inputs that it already has.
    for (const _ of this.notes.fedAt) yield* numbers(FEED)
    for (;;) {
      await this.#nextVisit.promise
      this.notes.fedAt.push(this.#tabs.server.wall)
      yield* numbers(FEED)
    }
  }

  async visit({ days, jobs, tasks }: Visit): Promise<void> {
    const tabs = this.#tabs
    await tabs.visitAfter(days)
    const { wall } = tabs.server
    for (const job of this.notes.jobs) job.endedAt ??= wall
    this.#nextVisit.resolve()
    this.#nextVisit = new Gate()
    for (const { size, kind } of jobs) {
      const id = `job-${this.notes.jobs.length}`
      const isLate = kind === 'unfinished'
      const list = isLate ? [...numbers(size - 1), { late: size - 1 }] : numbers(size)
      // Beyond the default limit, each item is a task, as it is with a slow handler.
      const options = { id, batches: size < 1000 }
      const job = await tabs.until(
        this.#page.queue.map('item', kind === 'iterator' ? slowly(this.#page, size) : list, options),
      )
      await tabs.until<unknown>(isLate ? job.added : job.result())
      this.notes.jobs.push({ id, size, kind, endedAt: isLate ? null : wall, isDamaged: false })
    }
    await tabs.until(Promise.all(numbers(tasks).map((n) => this.#page.queue.add('plain', n))))
    await tabs.settle()
  }

  async noteDamage(): Promise<void> {
    for (const job of this.notes.jobs) {
      const found = await this.#tabs.until(this.#page.queue.job(job.id))
      const parts = await this.#tabs.partsOf(this.#page, job.id)
      const items = parts.reduce((sum, id) => sum + Number(/:\d+-(\d+)$/.exec(id)?.[1] ?? 1), 0)
      job.isDamaged = found === null || items < job.size
    }
  }

  async check(): Promise<void> {
    const tabs = this.#tabs
    const isRecent = (time: number | null, slack = 0): boolean =>
      time === null || tabs.server.wall < time + slack + KEEP_FOR
    for (const { id, size, endedAt, isDamaged } of this.notes.jobs) {
      // What the earlier release has left of a job stays for `keepFor` too.
      if (isDamaged && isRecent(endedAt, DAY / 2)) continue
      const job = await tabs.until(this.#page.queue.job(id))
      if (job === null) {
        expect(isRecent(endedAt), `${id} was deleted early`).toBe(false)
        expect(await tabs.partsOf(this.#page, id), `${id} was deleted in part`).toEqual([])
        continue
      }
      if (endedAt === null) continue
      const results: (File | string)[] = await tabs.until(job.result())
      const texts = await Promise.all(results.map((result) => (typeof result === 'string' ? result : result.text())))
      expect(texts).toEqual(numbers(size).map(String))
    }
    const young = FEED * this.notes.fedAt.filter((time) => isRecent(time, DAY / 2)).length
    expect((await tabs.partsOf(this.#page, 'endless')).length).toBeLessThanOrEqual((this.notes.keep ?? 1000) + young)
  }

  async deleteListed(): Promise<void> {
    for (const job of await this.#tabs.until(this.#page.queue.jobs())) await this.#tabs.until(job.delete())
    expect(await this.#tabs.countFiles(this.#page), 'files that no listed job has').toBe(0)
  }
}
