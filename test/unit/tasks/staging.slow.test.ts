// A worker fetches a task's files before it takes a slot, and a wrong guess is repaired.
import { describe, expect, test } from 'vitest'
import { sleep } from '../../../src/recipes/deadline.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import type { AddOptions, TaskContext, WorkerOptions } from '../../../src/task-model/task-types.ts'
import { Household, LAPTOP, type Participant } from '../../simulation/devices/household.ts'
import { Device } from '../../simulation/virtual-pool/device.ts'
import { addGuests } from '../../simulation/virtual-pool/virtual-guests.ts'
import type { VirtualTab } from '../../simulation/virtual-pool/virtual-pool.ts'

interface Input {
  readonly ms: number
  readonly file?: Blob
}

/** A phone needs 4.3 s for this file. */
const photo = (): Blob => new Blob([new Uint8Array(1_000_000)])
const IDLE: Participant = { ...LAPTOP, role: 'idle' }

/** A laptop that leads and adds the tasks, and a phone on a slow line. Neither has a worker yet. */
async function open(laptop: Partial<Participant> = {}, phone: Partial<Participant> = {}) {
  const none = { items: 0, inputBytes: 0, resultBytes: 0, ms: 0 }
  const home = await Household.open(none, [
    { ...IDLE, ...laptop },
    { ...IDLE, mbit: 2, ...phone },
  ])
  const { pool } = home
  const queue = home.queueAt(0)
  const { client, clock } = (pool.tabs[0] as VirtualTab).connect()
  /** Where each handler has started, in that order. */
  const starts: string[] = []
  const handlerOf =
    (name: string) =>
    async (input: unknown, { signal }: TaskContext) => {
      starts.push(name)
      await sleep(clock, (input as Input).ms, signal)
      return name
    }
  const work = (name: 'laptop' | 'phone', options: WorkerOptions = {}) =>
    pool.until(home.queueAt(name === 'laptop' ? 0 : 1).worker({ work: handlerOf(name) }, options))
  const invite = async (mbit: number): Promise<void> => {
    await addGuests(pool, [new Device(pool.world, mbit, mbit)], () => handlerOf('guest'))
    await home.pass(500)
  }
  const add = (input: Input, options: AddOptions = {}) =>
    pool.until(queue.add('work', input, { waitForCopy: false, ...options }))
  /** The attempt numbers of a worker's leases. Each return or recall of a task raises its number. */
  const leasesOf = async ({ id }: { readonly id: string }): Promise<string[]> => {
    const { children } = await pool.until(client.getChildren(new QueuePaths('job').mailbox(id)))
    return children.flatMap((name) => name.match(/(?<=\.)\d+$/) ?? [])
  }
  const timeOf = async (promise: Promise<unknown>): Promise<number> => {
    const began = home.now
    await pool.until(promise)
    return home.now - began
  }
  const pass = (ms: number): Promise<void> => home.pass(ms)
  return { home, queue, starts, work, invite, add, leasesOf, timeOf, pass, until: pool.until.bind(pool) }
}

describe('a task whose files are on their way', () => {
  test('is waiting, keeps its lease, has no slot, and uses none of its timeout', async () => {
    const { work, add, pass, until, leasesOf } = await open()
    const phone = await work('phone')
    const task = await add({ ms: 100, file: photo() }, { timeout: 500 })
    await pass(3500)
    expect([await until(task.state()), phone.running, await leasesOf(phone)]).toEqual(['waiting', 0, ['0']])
    expect(await until(task.result())).toBe('phone')
  })

  test('lets a later task use the slot', async () => {
    const { work, add, until } = await open()
    await work('phone')
    await until((await add({ ms: 100 })).result())
    const large = await add({ ms: 100, file: photo() })
    await until((await add({ ms: 100 })).result())
    expect(await until(large.state())).toBe('waiting')
  })

  test('does not start after a pause has resolved', async () => {
    const { queue, work, add, pass, until, starts } = await open()
    await work('phone')
    const task = await add({ ms: 100, file: photo() })
    await pass(1000)
    await until(queue.pause())
    await pass(10_000)
    expect(starts).toEqual([])
    await until(queue.resume())
    expect(await until(task.result())).toBe('phone')
  })

  test.each([0, 1500])('is returned immediately by a worker that is paused after %i ms', async (after) => {
    const { work, add, pass, leasesOf } = await open()
    const phone = await work('phone')
    await add({ ms: 100, file: photo() })
    await pass(after)
    phone.pause()
    await pass(2000)
    expect(await leasesOf(phone)).toEqual([])
  })

  test('waits for a slot for longer than a second once they have arrived', async () => {
    const { work, add, pass, until, leasesOf } = await open({}, { mbit: 8 })
    const phone = await work('phone')
    await until((await add({ ms: 1000, file: photo() })).result())
    await add({ ms: 20_000 })
    await add({ ms: 100, file: photo() })
    await pass(4000)
    expect(await leasesOf(phone)).toEqual(['0', '0'])
    await pass(5000)
    expect(await leasesOf(phone)).toEqual(['0'])
  })
})

describe('a worker that becomes idle', () => {
  test.each(['phone', 'guest'])('takes over a task whose input is still on its way to a %s', async (slow) => {
    const { work, invite, add, pass, until, timeOf, starts } = await open()
    await work('laptop')
    await add({ ms: 1500 })
    await (slow === 'phone' ? work('phone') : invite(2))
    const task = await add({ ms: 100, file: photo() })
    // The holder answers long before the dispatcher would recall the lease.
    expect(await timeOf(task.result())).toBeLessThan(2500)
    await pass(10_000)
    expect(starts).toEqual(['laptop', 'laptop'])
    expect(await until(task.report())).toMatchObject({ attempt: 0, fails: 0 })
  })

  test('leaves the guest able to run further tasks', async () => {
    const { work, invite, add, until } = await open()
    const laptop = await work('laptop')
    await add({ ms: 1500 })
    await invite(2)
    await until((await add({ ms: 100, file: photo() })).result())
    await until(laptop.close())
    expect(await until((await add({ ms: 100, file: photo() })).result())).toBe('guest')
  })

  test('does not take a task that a guest has received', async () => {
    const { work, invite, add, pass, until, starts } = await open()
    await invite(50)
    await until((await add({ ms: 100 })).result())
    await add({ ms: 900 })
    const task = await add({ ms: 100 })
    await pass(300)
    expect(await until(task.state())).toBe('waiting')
    await work('laptop')
    await until(task.result())
    expect(starts).toEqual(['guest', 'guest', 'guest'])
  })

  test("takes over an item that waits for its job's shared file", async () => {
    const { queue, work, until, timeOf, starts } = await open()
    await work('laptop')
    await work('phone')
    const job = await until(queue.map('work', [{ ms: 700 }, { ms: 700 }], { shared: photo(), waitForCopy: false }))
    expect(await timeOf(job.result())).toBeLessThan(3000)
    expect(starts).toEqual(['laptop', 'laptop'])
  })

  test('gets the task of a holder that has fallen silent, long before its session ends', async () => {
    const { home, work, add, pass, timeOf } = await open()
    await work('phone')
    const task = await add({ ms: 100, file: photo() })
    await pass(1000)
    home.lose(1)
    await work('laptop')
    expect(await timeOf(task.result())).toBeLessThan(3000)
  })
})

test("a guest's task is running from the time when the guest starts it", async () => {
  const { invite, add, pass, until } = await open()
  await invite(8)
  const task = await add({ ms: 5000, file: photo() })
  await pass(700)
  expect(await until(task.state())).toBe('waiting')
  await pass(1500)
  expect(await until(task.state())).toBe('running')
})

test.each(['phone', 'guest'])('the transfer to a %s uses none of the timeout, also in a slot', async (slow) => {
  const { work, invite, add, until } = await open()
  await (slow === 'phone' ? work('phone') : invite(2))
  // Such a task is not prefetched.
  const task = await add({ ms: 100, file: photo() }, { maxCrashes: 0, timeout: 1000 })
  expect(await until(task.result())).toBe(slow)
})

test('a task goes to a free worker whose browser holds its file', async () => {
  const { work, add, pass, leasesOf } = await open({}, { mbit: 50 })
  const laptop = await work('laptop')
  await work('phone', { slots: 8 })
  await add({ ms: 10_000, file: photo() })
  await pass(2000)
  expect(await leasesOf(laptop)).toEqual(['0'])
})

test('a speculative run leaves its slot to a staged task', async () => {
  const { work, add, pass, until, timeOf, starts } = await open({}, { mbit: 50 })
  await work('laptop', { speculative: true })
  await until((await add({ ms: 100 })).result())
  await add({ ms: 60_000 })
  await work('phone', { speculative: true, labels: { phone: true } })
  await pass(1000)
  expect(starts).toEqual(['laptop', 'laptop', 'phone'])
  const task = await add({ ms: 100, file: photo() }, { requires: { phone: true } })
  expect(await timeOf(task.result())).toBeLessThan(3000)
})
