// The stories in which today's build meets one that differs only in its higher version.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Keeper } from '../../../src/index.ts'
import { LONGER_THAN_A_SESSION_MS, type Page, type Play, type Story } from './play.ts'

type Hold = Awaited<ReturnType<Keeper['locks']['acquire']>>

/** What a page at work keeps in `window.work`. */
interface Work {
  readonly hold: Hold
  /** When the hold was aborted, by the wall clock. */
  abortedAt: number | null
  /** The names of the nodes below `/writes` whose creation was acknowledged. */
  readonly acknowledged: string[]
  /** Resolves when the page has stopped writing. */
  writing: Promise<void>
  /** Lets the handler of the task `late` return. */
  finish(): void
}

/**
 * Lets a page take a lock, complete the task `early`, start the task `late`, and make `writes`
 * writes that the lock guards. For null, it writes until a write fails.
 */
const startWork = (page: Page, writes: number | null): Promise<void> =>
  page.do(async (keeper, count) => {
    const hold = await keeper.locks.acquire('door')
    const work: Work = { hold, abortedAt: null, acknowledged: [], writing: Promise.resolve(), finish: () => undefined }
    Object.assign(window, { work })
    hold.signal.addEventListener('abort', () => {
      work.abortedAt = Date.now()
    })

    const queue = keeper.queue('tasks')
    await queue.worker({ early: () => 'first' })
    await (await queue.add('early', null, { id: 'early' })).result()
    await queue.add('late', null, { id: 'late' })
    await new Promise<void>((runs) => {
      const late = () =>
        new Promise((resolve) => {
          work.finish = () => resolve('first')
          runs()
        })
      void queue.worker({ late })
    })

    await keeper.create('/writes')
    const write = async (): Promise<void> => {
      const name = String(work.acknowledged.length)
      await keeper.multi([hold.guard(), { op: 'create', path: `/writes/${name}` }])
      work.acknowledged.push(name)
    }
    while (work.acknowledged.length < (count ?? 1)) await write()
    if (count !== null) return
    work.writing = (async () => {
      // The pause keeps the number of nodes small.
      for (;;) await write().then(() => new Promise((resolve) => setTimeout(resolve, 20)))
    })().catch(() => undefined)
  }, writes)

/** Lets a page take the lock and the tasks over. Resolves with the time when it had the lock. */
async function takeOver(page: Page): Promise<number> {
  equal(await page.open(), 'opened')
  const { heldAt, runs } = await page.do(async (keeper) => {
    const hold = await keeper.locks.acquire('door')
    const heldAt = Date.now()
    await keeper.multi([hold.guard(), { op: 'create', path: '/taken' }])
    const queue = keeper.queue('tasks')
    const runs: string[] = []
    const handler = (name: string) => () => {
      runs.push(name)
      return 'second'
    }
    await queue.worker({ early: handler('early'), late: handler('late') })
    await queue.handle('late', 'late').result()
    Object.assign(window, { hold })
    return { heldAt, runs }
  })
  deepEqual(runs, ['late'])
  return heldAt
}

/** Waits until a write of the page fails with `UpdateNeeded`, as all later calls must. */
async function expectOutdated(page: Page): Promise<void> {
  const codes = await page.do(async (keeper) => {
    const codeOf = (call: Promise<unknown>): Promise<string> =>
      call.then(
        () => 'succeeded',
        ({ code }) => code,
      )
    // A page that has just woken up may first learn that its session is over.
    let code = await codeOf(keeper.create('/stale'))
    while (code === 'SessionExpired' || code === 'ConnectionLoss') {
      await new Promise((resolve) => setTimeout(resolve, 100))
      code = await codeOf(keeper.create('/stale'))
    }
    const calls = [keeper.getData('/'), keeper.locks.acquire('other'), keeper.queue('tasks').add('early', null)]
    return [code, ...(await Promise.all(calls.map(codeOf)))]
  })
  deepEqual(codes, Array(4).fill('UpdateNeeded'))
}

/**
 * Checks what a page that has worked has left to the one that took over. Resolves with the time at
 * which its hold was aborted.
 */
async function expectHandedOver(older: Page, newer: Page): Promise<number> {
  await older.do(() => (Reflect.get(window, 'work') as Work).finish())
  await expectOutdated(older)
  const { acknowledged, abortedAt } = await older.do(async () => {
    const work: Work = Reflect.get(window, 'work')
    await work.writing
    return { acknowledged: work.acknowledged, abortedAt: work.abortedAt }
  })
  const found = await newer.do(async (keeper) => {
    const hold: Hold = Reflect.get(window, 'hold')
    await keeper.multi([hold.guard(), { op: 'create', path: '/still-held' }])
    const { children, stat } = await keeper.getChildren('/writes')
    const queue = keeper.queue('tasks')
    return {
      children,
      isFenced: stat.pzxid < (await keeper.getData('/taken')).stat.czxid,
      hasStaleWrite: (await keeper.exists('/stale')) !== null,
      results: [await queue.handle('early', 'early').result(), await queue.handle('late', 'late').result()],
    }
  })
  const { children, ...rest } = found
  deepEqual(
    acknowledged.filter((name) => !children.includes(name)),
    [],
    'an acknowledged write is lost',
  )
  deepEqual(rest, { isFenced: true, hasStaleWrite: false, results: ['first', 'second'] })
  ok(abortedAt !== null, 'the hold of the older page is not aborted')
  return abortedAt
}

/** Lets the next version take over from today's, and closes both pages. */
async function update(play: Play): Promise<void> {
  const [older] = await play.pages(1)
  await older.do((keeper) => keeper.create('/before', 'the update').then(() => null))
  await older.close()
  const newer = await play.unopened('next')
  equal(await newer.open(), 'opened')
  await startWork(newer, 5)
  await newer.close()
}

export const VERSION_STORIES: Readonly<Record<string, Story>> = {
  async 'A newer version takes over from running tabs'(play) {
    const [older, idle] = await play.pages(2)
    await startWork(older, null)
    const newer = await play.unopened('next')
    const heldAt = await takeOver(newer)
    ok((await expectHandedOver(older, newer)) <= heldAt, 'both pages held the lock')
    await expectOutdated(idle)
  },

  async 'A newer version takes over from a frozen tab'(play) {
    const [older] = await play.pages(1)
    await startWork(older, null)
    const newer = await play.unopened('next')
    // A frozen page runs no code, so its hold must be aborted before the first code that it runs.
    await older.do(() => {
      const { hold }: Work = Reflect.get(window, 'work')
      document.addEventListener('resume', () => Object.assign(window, { resumedAsHolder: !hold.signal.aborted }))
    })
    await older.freezeDuring(() => takeOver(newer))
    await expectHandedOver(older, newer)
    equal(await older.do(() => Reflect.get(window, 'resumedAsHolder')), false)
    return older.canFreeze ? 'yes' : 'yes, by its events'
  },

  // A stopped page cannot abort its hold, so only the guard of its writes protects the next holder.
  async 'A newer version takes over from a stopped tab'(play) {
    const [older] = await play.pages(1)
    await startWork(older, 5)
    const newer = await play.unopened('next')
    // A tab takes over the log of a stopped one only in Safari and on phones. Elsewhere it waits.
    const patience = play.browser.version.startsWith('WebKit') ? 60_000 : LONGER_THAN_A_SESSION_MS
    const { taking, cell } = await older.sleepDuring(async () => {
      const taking = takeOver(newer)
      return { taking, cell: await Promise.race([taking.then(() => 'yes'), sleep(patience, 'yes, once it wakes')]) }
    })
    await taking
    await expectHandedOver(older, newer)
    return cell
  },

  async 'An older version is refused, and disturbs no member'(play) {
    const newer = await play.unopened('next')
    equal(await newer.open(), 'opened')
    await startWork(newer, null)
    equal(await (await play.unopened('today')).open(), 'UpdateNeeded')
    const found = await newer.do(async (keeper) => {
      const work: Work = Reflect.get(window, 'work')
      work.finish()
      const result = await keeper.queue('tasks').handle('late', 'late').result()
      await keeper.multi([work.hold.guard(), { op: 'create', path: '/still-held' }])
      const acknowledged = [...work.acknowledged]
      const { children } = await keeper.getChildren('/writes')
      return { result, abortedAt: work.abortedAt, lost: acknowledged.filter((name) => !children.includes(name)) }
    })
    deepEqual(found, { result: 'first', abortedAt: null, lost: [] })
  },

  async 'An older version opens nothing after a rollback, and the data stays whole'(play) {
    await update(play)
    equal(await (await play.unopened('today')).open(), 'UpdateNeeded')
    const again = await play.unopened('next')
    await takeOver(again)
    const found = await again.do(async (keeper) => ({
      before: new TextDecoder().decode((await keeper.getData('/before')).data ?? undefined),
      writes: [...(await keeper.getChildren('/writes')).children].sort(),
      early: await keeper.queue('tasks').handle('early', 'early').result(),
    }))
    deepEqual(found, { before: 'the update', writes: ['0', '1', '2', '3', '4'], early: 'first' })
  },

  async 'An older version signs out after a rollback'(play) {
    await update(play)
    const older = await play.unopened('today')
    equal(await older.open(), 'UpdateNeeded')
    await older.do(async (_, library) => {
      const ensemble = new URLSearchParams(location.search).get('ensemble')
      await (await import(library)).Keeper.forget({ ensemble, force: true })
    }, 'tabkeeper')
    equal(await older.open(), 'opened')
    equal(await older.do((keeper) => keeper.exists('/before')), null)
  },
}
