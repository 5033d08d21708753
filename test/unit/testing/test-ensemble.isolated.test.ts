import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Keeper, TaskType } from '../../../src/index.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'

interface Jobs {
  readonly double: TaskType<number, number>
  readonly shrink: TaskType<File, File>
}

const ensemble = new TestEnsemble()
afterEach(async () => {
  vi.useRealTimers()
  await ensemble.close()
})

const two = async (): Promise<readonly [Keeper, Keeper]> => [await ensemble.open(), await ensemble.open()]

test('a keeper opens without waiting for a timer, and what it writes is there for the others', async () => {
  vi.useFakeTimers()
  const [here, there] = await two()
  await here.create('/greeting', 'Hello')
  const { data } = await there.getData('/greeting')
  expect(new TextDecoder().decode(data ?? undefined)).toBe('Hello')
})

test('recipes work between the keepers', async () => {
  const [here, there] = await two()
  const changes = there.cell<number>('count').watch()
  expect((await changes.next()).value).toBe(null)
  await here.cell<number>('count').set(7)
  expect((await changes.next()).value).toMatchObject({ value: 7 })
  const hold = await here.locks.acquire('file')
  expect(await there.locks.request('file', { ifAvailable: true }, (free) => free)).toBe(null)
  await hold.release()
})

test('a task of one keeper runs on another one, with files', async () => {
  const [here, there] = await two()
  await there.queue<Jobs>('jobs').worker({
    double: (n) => n * 2,
    shrink: (file) => new File([file.slice(0, 3)], `small-${file.name}`),
  })
  expect(await (await here.queue<Jobs>('jobs').add('double', 21)).result()).toBe(42)
  const small = await (await here.queue<Jobs>('jobs').add('shrink', new File(['pixels'], 'me.jpg'))).result()
  expect([small.name, await small.text()]).toEqual(['small-me.jpg', 'pix'])
})

describe('a crash', () => {
  test('releases what the keeper held, and its tasks run again', async () => {
    const [here, there] = await two()
    const hold = await there.locks.acquire('file')
    await there.membership('room').join('there', { id: 'there' })
    let starts = 0
    await there.queue<Jobs>('jobs').worker({ double: () => new Promise<number>(() => starts++) })
    const task = await here.queue<Jobs>('jobs').add('double', 4)
    await vi.waitFor(() => expect(starts).toBe(1), 60_000)
    await ensemble.crash(there)
    expect(await here.membership('room').members()).toEqual([])
    await (await here.locks.acquire('file')).release()
    expect(hold.signal.aborted).toBe(true)
    await expect(there.getData('/')).rejects.toMatchObject({ code: 'SessionExpired' })
    await here.queue<Jobs>('jobs').worker({ double: (n) => n * 2 })
    expect(await task.result()).toBe(8)
    await there.close()
  })

  test('is refused for a keeper that is not open here', async () => {
    const [here] = await two()
    await here.close()
    await expect(ensemble.crash(here)).rejects.toMatchObject({ code: 'BadArguments', path: 'keeper' })
  })
})

describe('fake timers', () => {
  test('do not stop calls, recipes and tasks', async () => {
    vi.useFakeTimers()
    const [here, there] = await two()
    await here.cell('count').set(7)
    expect(await there.cell('count').get()).toMatchObject({ value: 7 })
    await there.queue<Jobs>('jobs').worker({ double: (n) => n * 2 })
    expect(await (await here.queue<Jobs>('jobs').add('double', 21)).result()).toBe(42)
  })

  test("advance the ensemble's clock", async () => {
    const [here] = await two()
    vi.useFakeTimers()
    let runs = 0
    await here.queue<Jobs>('jobs').worker({
      double: (n) => {
        if (++runs === 1) throw new Error('not yet')
        return n * 2
      },
    })
    const retry = { max: 1, backoff: 60_000 }
    const task = await here.queue<Jobs>('jobs').add('double', 21, { retry })
    await vi.waitFor(async () => expect((await task.report()).failure).toMatchObject({ message: 'not yet' }), 60_000)
    expect(runs).toBe(1)
    await vi.advanceTimersByTimeAsync(75_000)
    expect(await task.result()).toBe(42)
  })

  test('can all be run, and end nodes whose time to live is over', async () => {
    vi.useFakeTimers()
    const [here] = await two()
    await here.create('/soon', 'x', { mode: 'persistentWithTtl', ttl: 1000 })
    await here.create('/later', 'x', { mode: 'persistentWithTtl', ttl: 600_000 })
    await vi.advanceTimersByTimeAsync(61_000)
    expect(await here.exists('/soon')).toBe(null)
    expect(await here.exists('/later')).not.toBe(null)
    await vi.runAllTimersAsync()
    expect(await here.exists('/later')).toBe(null)
  })
})

test('an endless loop of calls does not block the test runner', async () => {
  const [here] = await two()
  let continues = true
  const loop = (async () => {
    while (continues) await here.exists('/')
  })()
  await new Promise((resolve) => setTimeout(resolve, 20))
  continues = false
  await loop
})

test('keepers and the ensemble can be closed, after which the ensemble starts fresh', async () => {
  const [here, there] = await two()
  await here.create('/mine', 'x', { mode: 'ephemeral' })
  await there.create('/kept', 'x')
  await here.close()
  expect(await there.exists('/mine')).toBe(null)
  await ensemble.close()
  expect(there.state).toBe('closed')
  const reopened = await ensemble.open()
  expect(await reopened.getChildren('/')).toMatchObject({ children: ['zookeeper'] })
})
