import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Sessions } from '../../../src/client/sessions.ts'
import { Keeper } from '../../../src/index.ts'
import { Cell } from '../../../src/recipes/cell.ts'
import { Election } from '../../../src/recipes/election.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Group } from '../../../src/recipes/membership.ts'
import { Partition } from '../../../src/recipes/partition.ts'
import { keepPresent } from '../../../src/recipes/presence.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import { codeOf } from '../recipes/lossy.ts'
import { type Tab, Tabs } from '../recipes/tabs.ts'

let tabs: Tabs
let page: Tab & { readonly sessions: Sessions }
let other: Tab
beforeEach(async () => {
  tabs = new Tabs()
  page = await tabs.openLasting()
  // The faults spare this page, whose pings they would otherwise cut.
  other = await tabs.open(10_000, true)
  await tabs.until(other.client.create('/a', '0'))
})
afterEach(() => tabs.close())

/** The page sleeps for longer than its session lives. `meanwhile` is done by the other page. */
async function sleep(meanwhile: () => Promise<unknown> = async () => undefined): Promise<void> {
  page.freeze()
  await tabs.pass(12_000)
  await tabs.until(meanwhile())
}

const text = ({ data }: { readonly data: Uint8Array | null }): string => new TextDecoder().decode(data ?? undefined)

describe.each([
  { made: 'before the page hears anything', first: true },
  { made: 'after the page has heard what it missed', first: false },
])('calls made $made', ({ first }) => {
  /** Wakes the page, and makes the call there. */
  const awake = <T>(call: () => Promise<T>): Promise<T> => {
    if (!first) page.thaw()
    const made = call()
    if (first) page.thaw()
    return tabs.until(made)
  }

  test('reads are answered by the next session', async () => {
    const before = page.client.sessionId
    await sleep(() => other.client.setData('/a', '1'))
    const { calls } = page.sessions
    const answers = await awake(() =>
      Promise.all([
        calls.sync('/a').then(() => calls.getData('/a').then(text)),
        calls.exists('/b'),
        calls.getChildren('/a').then(({ children }) => children),
      ]),
    )
    expect(answers).toEqual(['1', null, []])
    expect(page.client.sessionId).not.toBe(before)
  })

  test('a watch continues in the next session', async () => {
    await sleep()
    const notices = await awake(() => page.sessions.watch('/a'))
    await tabs.until(page.sessions.connected())
    await tabs.until(other.client.setData('/a', '1'))
    await tabs.pass(100)
    const types: string[] = []
    while (!types.includes('NodeDataChanged')) types.push((await tabs.until(notices.next())).value?.type)
    await notices.return?.()
  })

  test('writes are applied once, in the next session', async () => {
    await sleep()
    const { calls } = page.sessions
    const writes = [1, 2, 3].map(() => () => calls.create('/a/n-', null, { mode: 'persistentSequential' }))
    await awake(() => Promise.all(writes.map((write) => write())))
    expect((await tabs.until(other.client.getChildren('/a'))).children).toHaveLength(3)
  })

  test('a write is refused if the page had a lock, which another page may have now', async () => {
    await tabs.until(page.client.create('/lock', null, { mode: 'ephemeral' }))
    await sleep(() => other.client.create('/lock', null, { mode: 'ephemeral' }))
    const { calls } = page.sessions
    expect(await awake(() => codeOf(calls.setData('/a', 'mine')))).toBe('SessionExpired')
    expect(text(await tabs.until(other.client.getData('/a')))).toBe('0')
    await tabs.until(page.sessions.connected())
    await tabs.until(calls.setData('/a', 'in the next session'))
  })

  test('an ephemeral node is created in the next session', async () => {
    const before = page.client.sessionId
    await sleep()
    const { stat } = await awake(() => page.sessions.calls.create('/mine', null, { mode: 'ephemeral' }))
    expect(stat.ephemeralOwner).toBe(page.client.sessionId)
    expect(stat.ephemeralOwner).not.toBe(before)
  })
})

describe('the first write of a woken page', () => {
  const EPHEMERAL = { mode: 'ephemeral' } as const
  const ignore = (): void => undefined

  async function writeAfter(before: () => Promise<unknown>): Promise<string> {
    await tabs.until(before())
    await tabs.pass(500)
    await sleep()
    const write = keeperOf(page)
      .setData('/a', 'mine')
      .then(
        () => 'written',
        ({ code }) => code,
      )
    page.thaw()
    return tabs.until(write)
  }

  test.each<[string, () => Promise<unknown>]>([
    ['a lock', () => new Locks(page).acquire('l')],
    ['one of two locks', () => new Locks(page).acquire('l').then(() => new Locks(page).request('m', ignore))],
    ['the only permit', () => new Semaphore(page, 's', 1).acquire()],
    [
      'a term',
      () =>
        new Promise(
          (leads) => void new Election(page, 'e', 'me').lead(() => new Promise(() => leads(null))).catch(ignore),
        ),
    ],
  ])('is refused if it worked under %s', async (_, before) => {
    expect(await writeAfter(before)).toBe('LockLost')
  })

  test.each<[string, () => Promise<unknown>]>([
    ['a partition', async () => void new Partition(page, 'p', ['x']).run(ignore).catch(ignore)],
    ['a presence', () => keepPresent(page, '/me', null)],
    ['a member with an explicit id', () => new Group(page, 'g').join(null, { id: 'f'.repeat(24) })],
    ['a node from a transaction', () => page.client.multi([{ op: 'create', path: '/n', mode: 'ephemeralSequential' }])],
    [
      'a node that a failed transaction did not delete',
      async () => {
        await page.client.create('/n', null, EPHEMERAL)
        await codeOf(page.client.multi(['/n', '/missing'].map((path) => ({ op: 'delete', path }))))
      },
    ],
    [
      'a node whose creation it had stopped waiting for',
      async () => {
        const stop = new AbortController()
        page.deafen(200)
        const created = codeOf(page.client.create('/n', null, { ...EPHEMERAL, signal: stop.signal }))
        await tabs.pass(100)
        stop.abort()
        await created
      },
    ],
  ])('is refused if it held %s', async (_, before) => {
    expect(await writeAfter(before)).toBe('SessionExpired')
  })

  test.each<[string, () => Promise<unknown>]>([
    ['released a lock', () => new Locks(page).request('l', ignore)],
    ['released a permit', () => new Semaphore(page, 's', 2).acquire().then((permit) => permit.release())],
    ['closed a presence', () => keepPresent(page, '/me', null).then((presence) => presence.close())],
    ['set a cell', () => new Cell(page, 'c').set(1)],
    ['a task worker', () => new TaskQueue(page, 'q').worker({ run: ignore })],
    ['a member with a random id', () => new Group(page, 'g').join()],
    [
      'that member since an earlier session',
      async () => {
        await tabs.until(new Group(page, 'g').join())
        page.expire()
        await tabs.pass(3000)
      },
    ],
    ['deleted its node', () => page.client.create('/n', null, EPHEMERAL).then(() => page.client.delete('/n'))],
    ['failed to create a node', () => codeOf(page.client.create('/a', null, EPHEMERAL))],
  ])('succeeds if it had %s', async (_, before) => {
    expect(await writeAfter(before)).toBe('written')
  })
})

test('a call that has waited for the connection until the session was over is rejected', async () => {
  tabs.fate = () => 'cut before'
  page.cut()
  await tabs.pass(1000)
  const call = codeOf(page.sessions.calls.getData('/a'))
  expect(await tabs.until(call, 10_000)).toBe('SessionExpired')
})

test('a write that was sent before the page slept is not repeated, because it may have been applied', async () => {
  tabs.fate = () => 'cut after'
  const write = page.sessions.calls.create('/a/n-', null, { mode: 'persistentSequential' }).catch((error) => error)
  await tabs.pass(50)
  await sleep()
  tabs.fate = () => 'passes'
  page.thaw()
  expect(await tabs.until(write)).toMatchObject({ code: 'SessionExpired', outcome: 'unknown' })
  expect((await tabs.until(other.client.getChildren('/a'))).children).toHaveLength(1)
})

test("a keeper's own calls continue in the next session", async () => {
  const parts = { options: { ensemble: 'test' }, sessions: page.sessions, context: page }
  const keeper: Keeper = Reflect.construct(Keeper, [parts])
  await sleep()
  const answer = keeper.setData('/a', 'awake').then(() => keeper.getData('/a'))
  page.thaw()
  expect(text(await tabs.until(answer))).toBe('awake')
})
