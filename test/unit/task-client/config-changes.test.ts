// `configure` changes only what it names, named groups inherit, and a configuration of an earlier
// release keeps its meaning.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { ensureQueue } from '../../../src/task-model/nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import {
  type ConfigChange,
  type GroupLimits,
  limitsOf,
  readConfig,
} from '../../../src/task-model/records/queue-config.ts'
import { type QueueTab, QueueTabs } from '../tasks/queue-tabs.ts'

let tabs: QueueTabs
let page: QueueTab
beforeEach(async () => {
  tabs = new QueueTabs()
  page = await tabs.openQueue()
})
afterEach(async () => {
  expect(tabs.problems).toEqual([])
  await tabs.close()
})

const paths = new QueuePaths('q')
const NONE = Number.POSITIVE_INFINITY
const rate = { limit: 5, per: 1000 }
const STOPS = { concurrency: 1, ordered: true, stopOnFailure: true }
const CONTINUES = { ...STOPS, stopOnFailure: false }

const configure = (change: ConfigChange) => tabs.until(page.queue.configure(change))

/** Resolves with the limits that a dispatcher would enforce for these groups. */
async function inForce(...groups: string[]): Promise<GroupLimits[]> {
  const { data } = await tabs.until(page.tab.client.getData(paths.root))
  return groups.map((group) => limitsOf(readConfig(data), group))
}

/** Runs the tasks of one group in three slots, and resolves with those that have succeeded. */
async function run(group: string, texts: readonly string[]): Promise<string[]> {
  const done: string[] = []
  const failing = new Set(['fails once'])
  const slow = async (text: string): Promise<string> => {
    if (text === 'slow') await new Promise<void>((resolve) => page.tab.clock.after(1000, resolve))
    if (failing.delete(text)) throw new Error('HTTP 503')
    done.push(text)
    return text
  }
  await tabs.dispatch()
  for (const text of texts) await tabs.until(page.queue.add('slow', text, { group }))
  await tabs.until(page.queue.worker({ slow }, { slots: 3 }))
  await tabs.pass(3000)
  return done
}

describe('a change', () => {
  test('of one group leaves the order of another', async () => {
    await configure({ groups: { edits: { ordered: true } } })
    await configure({ groups: { uploads: { concurrency: 2 } } })
    expect(await run('edits', ['slow', 'fast'])).toEqual(['slow', 'fast'])
  })

  test('of one field leaves the others', async () => {
    await configure({ eachGroup: { ordered: true }, groups: { 'Ann Lee': { concurrency: 0 } } })
    await configure({ eachGroup: { rate }, groups: { 'Bob Roy': { weight: 3 } } })
    expect(await configure({ groups: { 'Ann Lee': { weight: 2 } } })).toEqual({
      eachGroup: { ordered: true, stopOnFailure: true, rate },
      groups: { 'Ann Lee': { concurrency: 0, weight: 2 }, 'Bob Roy': { weight: 3 } },
    })
  })

  test('removes a field, a group or all groups with undefined', async () => {
    await configure({
      eachGroup: { ordered: true, rate },
      groups: { a: { weight: 2, rate }, b: { rate }, c: { rate } },
    })
    expect(
      await configure({ eachGroup: { ordered: undefined }, groups: { a: { rate: undefined }, b: undefined } }),
    ).toEqual({
      eachGroup: { rate },
      groups: { a: { weight: 2 }, c: { rate } },
    })
    expect(await inForce('b')).toEqual([{ rate }])
    expect(await configure({ groups: undefined })).toEqual({ eachGroup: { rate } })
    expect(await configure({ eachGroup: { rate: undefined } })).toEqual({})
  })

  test('from two pages together loses neither', async () => {
    const other = await tabs.openQueue()
    await tabs.until(
      Promise.all([
        page.queue.configure({ groups: { a: { ordered: true } } }),
        other.queue.configure({ groups: { a: { weight: 2 }, b: { rate } } }),
      ]),
    )
    expect(await inForce('a', 'b')).toEqual([{ ...STOPS, weight: 2 }, { rate }])
  })

  test.each([
    [{ groups: {} }, 'groups', 'pass groups: undefined'],
    [{ groups: { a: { concurrency: 2 } } }, 'groups.a.ordered', 'also pass ordered: false'],
    [{ groups: { b: { stopOnFailure: true } } }, 'groups.b.stopOnFailure', 'needs ordered'],
  ])('%j is refused with its remedy', async (change, path, remedy) => {
    const before = await configure({ groups: { a: { ordered: true } } })
    const message = expect.stringContaining(remedy)
    expect(await tabs.errorOf(page.queue.configure(change))).toMatchObject({ code: 'BadArguments', path, message })
    expect(await tabs.until(page.queue.config())).toEqual(before)
  })

  test('can be what config() has returned', async () => {
    await configure({ eachGroup: { ordered: true }, groups: { a: { stopOnFailure: true }, b: { concurrency: NONE } } })
    const config = await configure({ eachGroup: { ordered: false, concurrency: 2 } })
    expect(await configure(config)).toEqual(config)
  })
})

describe('a named group', () => {
  test('keeps the order of eachGroup if it gets a weight', async () => {
    await configure({ eachGroup: { ordered: true }, groups: { report: { weight: 2 } } })
    expect(await run('report', ['slow', 'fast'])).toEqual(['slow', 'fast'])
  })

  test.each<[GroupLimits, GroupLimits, GroupLimits]>([
    [{ concurrency: 3, rate }, { weight: 2 }, { concurrency: 3, rate, weight: 2 }],
    [{ concurrency: 3, rate }, { concurrency: NONE, rate: { limit: NONE, per: 1 } }, {}],
    [{ concurrency: 3 }, { ordered: true }, STOPS],
    [{ concurrency: 0 }, { ordered: true }, { ...STOPS, concurrency: 0 }],
    [{ ordered: true }, { concurrency: 0 }, { ...STOPS, concurrency: 0 }],
    [{ ordered: true, rate }, { concurrency: 2 }, { concurrency: 2, rate }],
    [{ ordered: true }, { concurrency: NONE }, {}],
    [{ ordered: true }, { ordered: false }, {}],
    [{ ordered: true }, { stopOnFailure: false }, CONTINUES],
    [{ ordered: true, stopOnFailure: false }, { ordered: true }, CONTINUES],
    [{ ordered: true, stopOnFailure: false }, { stopOnFailure: true }, STOPS],
  ])('combines %o with its own %o', async (eachGroup, own, limits) => {
    await configure({ groups: { a: own }, eachGroup })
    expect(await inForce('a')).toEqual([limits])
  })
})

describe('an ordered group', () => {
  test('stops at a failure, so that a retry cannot overwrite a later change', async () => {
    await configure({ eachGroup: { ordered: true } })
    const done = await run('report', ['fails once', 'final'])
    expect(done).toEqual([])
    await tabs.until(page.queue.retryDeadLetters())
    await tabs.until(page.queue.drained())
    expect(done).toEqual(['fails once', 'final'])
  })

  test('continues if the program has said so, also in an earlier call', async () => {
    await configure({ eachGroup: { ordered: true, stopOnFailure: false } })
    await configure({ eachGroup: { ordered: true } })
    expect(await run('report', ['fails once', 'final'])).toEqual(['final'])
  })
})

describe('a configuration of 0.9', () => {
  const ORDERED = { concurrency: 1, ordered: true }
  const OLD = {
    eachGroup: { ...ORDERED, rate },
    groups: { gold: { weight: 2 }, free: {}, lax: ORDERED, strict: STOPS },
  }
  const NAMES = ['other', 'gold', 'free', 'lax', 'strict']
  const MEANING = [{ ...CONTINUES, rate }, { weight: 2 }, {}, CONTINUES, STOPS]

  async function store(settings: object): Promise<void> {
    await tabs.until(ensureQueue(page.tab.client, paths))
    await tabs.until(page.tab.client.setData(paths.root, JSON.stringify(settings)))
  }

  test('keeps its meaning through calls that name something else', async () => {
    await store(OLD)
    expect(await inForce(...NAMES)).toEqual(MEANING)
    await tabs.until(page.queue.pause())
    await configure({ paused: undefined, maxPending: 9, groups: { new: { weight: 3 }, gold: { weight: 2 } } })
    expect(await inForce(...NAMES, 'new')).toEqual([...MEANING, { ...CONTINUES, rate, weight: 3 }])
    await configure(await tabs.until(page.queue.config()))
    expect(await inForce(...NAMES)).toEqual(MEANING)
    expect(await run('other', ['fails once', 'final'])).toEqual(['final'])
  })

  test.each([0, 1, 3])('exempts its named groups from a concurrency of %i in eachGroup', async (concurrency) => {
    await store({ eachGroup: { concurrency, weight: 4 }, groups: { gold: { weight: 2 }, lax: ORDERED } })
    expect(await inForce('gold', 'lax')).toEqual([{ weight: 2 }, { ...CONTINUES, weight: 1 }])
  })

  test('stops only the groups that a call orders', async () => {
    await store(OLD)
    await configure({ groups: { lax: { ordered: true }, new: { ordered: true } } })
    expect(await inForce('other', 'lax', 'new')).toEqual([MEANING[0], STOPS, { ...STOPS, rate }])
  })

  test('has the limits of a new queue once the program has repeated its call', async () => {
    await store(OLD)
    await configure({
      eachGroup: { ordered: true, rate },
      groups: { gold: { weight: 2 }, free: {}, lax: { ordered: true }, strict: { ordered: true, stopOnFailure: true } },
    })
    const each = { ...STOPS, rate }
    expect(await inForce(...NAMES)).toEqual([each, { ...each, weight: 2 }, each, each, each])
  })

  test('loses the implied concurrency together with the order', async () => {
    await store(OLD)
    await configure({ eachGroup: { ordered: false }, groups: { lax: { ordered: false } } })
    expect(await inForce('other', 'lax')).toEqual([{ rate }, {}])
  })
})
