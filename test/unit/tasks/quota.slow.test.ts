import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { QueueTabs } from './queue-tabs.ts'

const QUOTA = '/zookeeper/quota/tk'

/** Pages with a server that enforces a quota. */
class Metered extends QueueTabs {
  override readonly server = new Standalone({ seed: 7, enforceQuota: true })

  /** How many nodes more than now there may be below /tk, and how many bytes more they may have. */
  async allow(client: Client, more: { readonly count?: number; readonly bytes?: number }): Promise<void> {
    if ((await this.until(client.exists(QUOTA))) === null) {
      await this.until(client.create(QUOTA))
      await this.until(client.create(`${QUOTA}/zookeeper_limits`, ''))
      await this.until(client.create(`${QUOTA}/zookeeper_stats`, ''))
    }
    const { data } = await this.until(client.getData(`${QUOTA}/zookeeper_stats`))
    const [count = 0, bytes = 0] = (new TextDecoder().decode(data ?? undefined).match(/\d+/g) ?? []).map(Number)
    const of = (used: number, room: number | undefined): number => (room === undefined ? -1 : used + room)
    const limits = `countHardLimit=${of(count, more.count)},byteHardLimit=${of(bytes, more.bytes)}`
    await this.until(client.setData(`${QUOTA}/zookeeper_limits`, limits))
  }
}

/** How many transactions of this client are refused. */
function refusals(client: Client): { count: number } {
  const seen = { count: 0 }
  const multi = client.multi.bind(client)
  client.multi = async (...args) => {
    try {
      return await multi(...args)
    } catch (error) {
      // Without a pause between them the simulated clock would not move.
      if (++seen.count > 100) await new Promise(() => {})
      throw error
    }
  }
  return seen
}

let tabs: Metered
beforeEach(() => {
  tabs = new Metered()
})
afterEach(() => tabs.close())

/** A handler with one run, which ends when the test says so. */
function slowly() {
  let end = (): void => {}
  const slow = (text: string) =>
    new Promise<string>((resolve) => {
      end = () => resolve(text)
    })
  return { slow, end: () => end() }
}

describe('where a quota is enforced', () => {
  test('an oversized result fails its attempt instead of being rewritten forever', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const refused = refusals(tab.client)
    await tabs.until(queue.worker({ bytes: ([size = 0]) => new Uint8Array(size * 100) }))
    await tabs.allow(tab.client, { bytes: 4000 })
    const large = await tabs.until(queue.add('bytes', new Uint8Array([50])))
    expect(await tabs.errorOf(large.result())).toMatchObject({ failure: { message: expect.stringMatching(/quota/i) } })
    expect(refused.count).toBeLessThan(5)
    const small = await tabs.until(queue.add('bytes', new Uint8Array([1])))
    expect(await tabs.until(small.result())).toHaveLength(100)
  })

  test('if the failure exceeds the quota too, its write waits and the worker continues', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const refused = refusals(tab.client)
    const ends: (() => void)[] = []
    const slow = (text: string) => new Promise<string>((resolve) => ends.push(() => resolve(text)))
    await tabs.until(queue.worker({ slow }))
    const task = await tabs.until(queue.add('slow', 'x'))
    await tabs.pass(200)
    await tabs.allow(tab.client, { bytes: 0 })
    ends[0]?.()
    await tabs.pass(20_000)
    expect(await tabs.until(task.state())).toBe('running')
    expect(refused.count).toBeLessThan(10)
    await tabs.allow(tab.client, { bytes: 4000 })
    expect(await tabs.codeOf(task.result())).toBe('TaskFailed')
    const next = await tabs.until(queue.add('slow', 'next'))
    await tabs.pass(200)
    ends[1]?.()
    expect(await tabs.until(next.result())).toBe('next')
  })

  test('cancelling a task whose failure waits for quota frees its worker', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const { slow, end } = slowly()
    const worker = await tabs.until(queue.worker({ slow }))
    const task = await tabs.until(queue.add('slow', 'x'.repeat(1000)))
    await tabs.pass(200)
    await tabs.allow(tab.client, { bytes: 0 })
    end()
    await tabs.pass(1000)
    expect(worker.running).toBe(1)
    await tabs.allow(tab.client, { bytes: 100 })
    expect(await tabs.until(task.cancel())).toBe('cancelled')
    await tabs.allow(tab.client, { bytes: 0 })
    await tabs.pass(10_000)
    expect(worker.running).toBe(0)
  })

  test('a closing worker returns the tasks that it cannot complete within the quota', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const { slow, end } = slowly()
    const worker = await tabs.until(queue.worker({ slow }))
    const task = await tabs.until(queue.add('slow', 'x'))
    await tabs.pass(200)
    await tabs.allow(tab.client, { bytes: 0 })
    end()
    await tabs.pass(200)
    await tabs.until(worker.close({ timeout: 0 }), 10_000)
    expect(await tabs.until(task.state())).toBe('waiting')
  })

  test('a worker closes even if the quota prevents returning its task, which another worker gets later', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const slow = () => new Promise<string>(() => {})
    const task = await tabs.until(queue.add('slow', 'x'))
    // The tenth time that it is given back, the number of its attempt takes one byte more.
    for (let i = 0; i < 9; i++) {
      const worker = await tabs.until(queue.worker({ slow }))
      await tabs.pass(300)
      await tabs.until(worker.close({ timeout: 0 }))
    }
    const worker = await tabs.until(queue.worker({ slow }))
    await tabs.pass(300)
    expect(await tabs.until(task.report())).toMatchObject({ state: 'running', attempt: 9 })
    await tabs.allow(tab.client, { bytes: 0 })
    await tabs.until(worker.close({ timeout: 0 }), 10_000)
    expect(await tabs.codeOf(worker.ended)).toBe('QuotaExceeded')
    await tabs.pass(12_000)
    expect(tabs.problems.length).toBeLessThan(5)
    await tabs.allow(tab.client, { bytes: 4000 })
    await tabs.until(queue.worker({ slow: (text) => text }))
    expect(await tabs.until(task.result())).toBe('x')
  })

  test('tasks that cannot be ended or added within the quota wait for space, and block no others', async () => {
    await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    const slow = async (): Promise<string> => {
      await new Promise<void>((resolve) => tab.clock.after(100, resolve))
      return ''
    }
    await tabs.until(queue.worker({ slow }, { slots: 1 }))
    const late = await tabs.until(queue.add('slow', '', { expires: 2000, requires: { gpu: true } }))
    const input = 'x'.repeat(1500)
    await tabs.until(queue.schedule('s', { every: 3000 }, { name: 'slow', input }))
    await tabs.until(queue.addAll(Array.from({ length: 100 }, () => ({ name: 'slow', input }) as const)))
    await tabs.pass(1000)
    // Inputs go with their tasks; even so there is never any room.
    await tabs.allow(tab.client, { bytes: -150_000 })
    await tabs.pass(14_000)
    expect((await tabs.until(queue.stats())).done).toBe(100)
    expect(await tabs.until(late.state())).toBe('waiting')
    expect(tabs.problems.length).toBeGreaterThan(1)
    expect(tabs.problems.length).toBeLessThan(9)
    await tabs.allow(tab.client, { bytes: 10_000 })
    expect(await tabs.errorOf(late.result())).toMatchObject({ failure: { name: 'Expired' } })
    await tabs.pass(6000)
    expect((await tabs.until(queue.stats())).done).toBeGreaterThan(100)
  })

  test('a dispatcher reports a lease that exceeds the quota, and retries after a delay', async () => {
    const { tab: leader } = await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    await tabs.until(queue.worker({ double: (n) => n * 2 }))
    await tabs.allow(tab.client, { count: 1 })
    const refused = refusals(leader.client)
    const task = await tabs.until(queue.add('double', 21))
    // Changes of other tasks are no reason to try earlier.
    for (let i = 0; i < 20; i++) {
      await tabs.until(tab.client.setData('/tk/q/q/poke', ''))
      await tabs.pass(1000)
    }
    expect(refused.count).toBeGreaterThan(2)
    expect(refused.count).toBeLessThan(15)
    expect(tabs.problems[0]).toMatchObject({ code: 'QuotaExceeded' })
    await tabs.allow(tab.client, { count: 10 })
    expect(await tabs.until(task.result())).toBe(42)
  })

  test("statistics that exceed the quota do not end the dispatcher's term", async () => {
    const { tab: leader } = await tabs.dispatch()
    const { tab, queue } = await tabs.openQueue()
    await tabs.until(queue.add('slow', 'x'))
    await tabs.pass(2000)
    // Each term begins with a write to this node.
    const terms = async () => (await tabs.until(tab.client.exists('/tk/q/q/ctl')))?.version
    const term = await terms()
    const refused = refusals(leader.client)
    leader.freeze()
    // With a count of two digits the statistics are longer.
    await tabs.until(queue.addAll(Array.from({ length: 10 }, () => ({ name: 'slow', input: 'x' }) as const)))
    await tabs.allow(tab.client, { bytes: 0 })
    leader.thaw()
    await tabs.pass(3000)
    expect(refused.count).toBeGreaterThan(0)
    expect([tabs.problems, await terms()]).toEqual([[], term])
  })
})
