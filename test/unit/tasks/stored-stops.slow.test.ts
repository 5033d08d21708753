// Releases 0.6 to 0.9 listed the groups with `stopOnFailure` in the node `stops`, and a tab of 0.5
// dropped the setting from the configuration.
import { afterEach, describe, expect, test } from 'vitest'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { ensureQueue } from '../../../src/task-model/nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { type QueueTab, QueueTabs } from './queue-tabs.ts'

let tabs: QueueTabs
afterEach(() => tabs.close())

const paths = new QueuePaths('q')
const ORDERED = { concurrency: 1, ordered: true }
const STOPPING = { ordered: true, stopOnFailure: true }
const CONTINUING = { ordered: true, stopOnFailure: false }

/** Opens a queue in which only `stops` has the setting, for every group but `lax`. */
async function stored(further: object = {}): Promise<QueueTab> {
  tabs = new QueueTabs()
  const page = await tabs.openQueue()
  const { client } = page.tab
  const settings = { eachGroup: ORDERED, groups: { strict: ORDERED, lax: ORDERED }, ...further }
  await tabs.until(ensureQueue(client, paths))
  await tabs.until(client.setData(paths.root, JSON.stringify(settings)))
  await tabs.until(client.create(paths.stops, 'strict *'))
  return page
}

async function nodesOf({ tab: { client } }: QueueTab): Promise<{ settings: unknown; hasStops: boolean }> {
  const { data } = await tabs.until(client.getData(paths.root))
  const hasStops = (await tabs.until(client.exists(paths.stops))) !== null
  return { settings: JSON.parse(fromUtf8(data as Uint8Array)), hasStops }
}

/** Resolves with the inputs that have run, of a failing task and the next one in its group. */
async function runsAfterFailure({ queue }: QueueTab): Promise<string[]> {
  const ran: string[] = []
  const slow = (text: string): string => {
    ran.push(text)
    if (text === 'bad') throw new Error('refused')
    return text
  }
  await tabs.until(queue.worker({ slow }))
  for (const text of ['bad', 'next']) await tabs.until(queue.add('slow', text, { group: 'strict', retry: 0 }))
  await tabs.pass(2000)
  return ran
}

const MERGED = { eachGroup: STOPPING, groups: { strict: STOPPING, lax: CONTINUING } }
/** The fields that no program has set, and that keep the meaning of the old configuration. */
const pinned = expect.arrayContaining(['lax stopOnFailure'])

describe.each([true, false])("with a dispatcher in the leader's process: %s", (isInLeadersProcess) => {
  const dispatch = async (): Promise<void> => {
    tabs.isInLeadersProcess = isInLeadersProcess
    await tabs.dispatch()
    await tabs.pass(500)
  }

  test('a term begins by merging the node, and the group stops at a failure', async () => {
    const page = await stored({ pausedJobs: ['job:0123abcd:'] })
    expect(await tabs.until(page.queue.config())).toEqual(MERGED)
    await dispatch()
    const settings = { ...MERGED, pinned, pausedJobs: ['job:0123abcd:'] }
    expect(await nodesOf(page)).toEqual({ settings, hasStops: false })
    expect(await runsAfterFailure(page)).toEqual(['bad'])
    expect(tabs.problems).toEqual([])
  })

  test('the merge neither ends nor extends a timed pause', async () => {
    const page = await stored({ pausedFor: 8000 })
    await tabs.pass(4000)
    await dispatch()
    expect(await runsAfterFailure(page)).toEqual([])
    await tabs.pass(2500)
    expect(await tabs.until(page.queue.stats())).toMatchObject({ failed: 1 })
  })

  test('the setting holds while the merge is refused', async () => {
    const page = await stored()
    // A node with a child cannot be deleted.
    await tabs.until(page.tab.client.create(`${paths.stops}/child`))
    await dispatch()
    expect(await nodesOf(page)).toMatchObject({ hasStops: true })
    expect(await runsAfterFailure(page)).toEqual(['bad'])
  })

  test('a setting that is turned off before the first term stays off', async () => {
    const page = await stored()
    await tabs.until(page.queue.configure({ groups: { strict: { stopOnFailure: false } } }))
    expect(await nodesOf(page)).toEqual({
      settings: { eachGroup: STOPPING, groups: { strict: CONTINUING, lax: CONTINUING }, pinned },
      hasStops: false,
    })
    await dispatch()
    expect(await runsAfterFailure(page)).toEqual(['bad', 'next'])
  })
})
