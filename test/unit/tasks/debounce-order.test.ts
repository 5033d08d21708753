// With `debounce`, an older handler cannot finish after a newer one.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { AddOptions } from '../../../src/task-model/task-types.ts'
import { type QueueTab, QueueTabs } from './queue-tabs.ts'

describe.each([true, false])("with a dispatcher in the leader's process: %s", (isInLeadersProcess) => {
  let tabs: QueueTabs
  let page: QueueTab
  let dispatching: Awaited<ReturnType<QueueTabs['dispatch']>>
  /** The texts whose handlers have returned, in that order. */
  let saved: string[]

  beforeEach(async () => {
    tabs = new QueueTabs()
    tabs.isInLeadersProcess = isInLeadersProcess
    saved = []
    dispatching = await tabs.dispatch()
    page = await tabs.openQueue()
    for (const { tab, queue } of [page, await tabs.openQueue()]) {
      const slow = async (text: string): Promise<string> => {
        if (text.startsWith('slow')) await new Promise<void>((done) => tab.clock.after(4000, done))
        saved.push(text)
        if (text.endsWith('fails')) throw new Error('HTTP 504')
        return text
      }
      await tabs.until(queue.worker({ slow }))
    }
  })
  afterEach(async () => {
    expect(tabs.problems).toEqual([])
    await tabs.close()
  })

  /** Adds a debounced task, and waits until it is due. */
  async function type(text: string, options: AddOptions = {}) {
    const dedup = { key: 'draft', mode: 'debounce' } as const
    const task = await tabs.until(page.queue.add('slow', text, { delay: 200, retry: 3, dedup, ...options }))
    await tabs.pass(600)
    return task
  }

  test.each(['slow', 'slow, fails'])('the last text waits for the handler of "%s", and says so', async (text) => {
    const first = await type(text)
    await type('replaced')
    const last = await type('last')
    const reason = expect.stringContaining(`waits for the handler of ${first.id}`)
    expect(await tabs.until(last.report())).toMatchObject({ state: 'waiting', reason })
    await tabs.until(page.queue.drained())
    expect(saved).toEqual([text, 'last'])
  })

  test('it also waits for the handler of a cancelled task', async () => {
    await tabs.until((await type('slow')).cancel())
    await tabs.until((await type('last')).result())
    expect(saved).toEqual(['slow', 'last'])
  })

  test('it also waits under a new dispatcher', async () => {
    await type('slow')
    const last = await type('last')
    await tabs.until(dispatching.dispatcher.stop())
    await tabs.dispatch()
    await tabs.until(last.result())
    expect(saved).toEqual(['slow', 'last'])
  })

  test('it can have dependencies, and holds up no other key', async () => {
    await type('slow, fails')
    const other = await type('other', { dedup: { key: 'other', mode: 'debounce' } })
    await tabs.until((await type('last', { after: [other] })).result())
    expect(saved).toEqual(['other', 'slow, fails', 'last'])
  })
})
