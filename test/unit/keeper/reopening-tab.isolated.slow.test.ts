import { afterEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { pageClock } from '../../../src/keeper/page/clock.ts'
import { ReopeningTab } from '../../../src/keeper/tab/reopening-tab.ts'
import type { Tab } from '../../../src/keeper/tab/tab.ts'
import { ManualClock, ScriptedServer, STAT, settled } from '../client/scripted-server.ts'

afterEach(() => {
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

/** A page's replica; `join` takes as long as the test says. */
function visit(name: string, joined: Promise<void>) {
  let over = false
  const tab = {
    onleave: null as ((endsSession: boolean) => void) | null,
    join: () => joined,
    keepSession: () => undefined,
    holdSession: async () => undefined,
    close: async () => undefined,
    connect: async () => {
      if (over) throw new Error(`${name} has ended`)
      return name as unknown as FramePipe
    },
  }
  const leave = (): void => {
    over = true
    tab.onleave?.(false)
  }
  return { tab: tab as unknown as Tab, leave }
}

/** The page's own events: it is shown again by `show`. */
function cachedPage() {
  const page = new EventTarget()
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page))
  return { show: () => page.dispatchEvent(new Event('pageshow')) }
}

test('a page that is left again while it is being restored connects when it finally returns', async () => {
  const { show } = cachedPage()
  let join = (): void => {}
  const slow = new Promise<void>((resolve) => {
    join = resolve
  })
  let open = (): void => {}
  const later = new Promise<void>((resolve) => {
    open = resolve
  })
  const [first, second, third] = [visit('first', later), visit('second', slow), visit('third', Promise.resolve())]
  const opened = [async () => second.tab, () => later.then(() => third.tab)]
  const backing = new ReopeningTab(first.tab, () => opened.shift()?.() ?? Promise.reject(new Error('a fourth')))
  await backing.holdSession('0'.repeat(16), 6000)
  first.leave()
  const connecting = backing.connect()
  connecting.catch(() => undefined)
  // The page comes back with the second replica, and is left while that joins.
  show()
  await new Promise((resolve) => setTimeout(resolve))
  second.leave()
  // It comes back for good. The join ends only now, and the third replica opens after that.
  show()
  join()
  await new Promise((resolve) => setTimeout(resolve))
  open()
  expect(await connecting).toBe('third')
})

test('a restored page can be closed while it waits for a replica held by a possibly frozen tab', async () => {
  const { show } = cachedPage()
  const first = visit('first', Promise.resolve())
  const waits = (signal?: AbortSignal) =>
    new Promise<Tab>((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
  const backing = new ReopeningTab(first.tab, waits)
  first.leave()
  show()
  await new Promise((resolve) => setTimeout(resolve))
  let closed = false
  void backing.close().then(() => {
    closed = true
  })
  await expect.poll(() => closed).toBe(true)
})

test.each([
  ['while other tabs are open asks for its next session before it is frozen', true, 0],
  ['for longer than its session lasts asks for the next one before the application is told that it is back', false, 9],
])('a page that is left %s: its first call waits for that', async (_, endsSession, seconds) => {
  vi.useFakeTimers({ toFake: ['Date'] })
  const { show } = cachedPage()
  const server = new ScriptedServer()
  const [first, second] = [visit('first', Promise.resolve()), visit('second', Promise.resolve())]
  for (const { tab } of [first, second]) Object.assign(tab, { connect: server.connect })
  const backing = new ReopeningTab(first.tab, async () => second.tab)
  const sessions = new Sessions(backing.connect, {
    clock: new ManualClock(),
    random: () => 0,
    keptByHost: true,
    host: backing.sessionHost,
  })
  await settled()
  await server.last.welcome()
  await backing.holdSession('0'.repeat(15).concat('7'), 6000)
  const states: string[] = []
  sessions.onState(({ state }) => states.push(state))
  // The page's tab closes the client's connection in the same task.
  first.tab.onleave?.(endsSession)
  void server.last.cut()
  // Only microtasks run before the browser freezes the page.
  const microtasks = async (): Promise<void> => {
    for (let i = 0; i < 100; i++) await Promise.resolve()
  }
  await microtasks()
  vi.advanceTimersByTime(seconds * 1000)
  if (!endsSession) show()
  await microtasks()
  expect(states).toEqual(['suspended', 'lost', 'connecting'])
  const called = sessions.client.exists('/')
  if (endsSession) show()
  await settled()
  await server.last.welcome()
  const [request] = server.last.requests
  await server.last.reply(request?.xid ?? 0, 'exists', { stat: STAT })
  expect(await called).toMatchObject({ version: 0 })
})

test('a page that is left during its reconnect backoff gives up its ended session immediately', async () => {
  cachedPage()
  const server = new ScriptedServer()
  const { tab } = visit('first', Promise.resolve())
  Object.assign(tab, { connect: server.connect })
  const backing = new ReopeningTab(tab, async () => tab)
  const sessions = new Sessions(backing.connect, {
    clock: new ManualClock(),
    random: () => 0.5,
    host: backing.sessionHost,
  })
  await settled()
  await server.last.welcome()
  await server.last.cut()
  expect(sessions.state).toBe('suspended')
  tab.onleave?.(true)
  await settled()
  expect(sessions.state).toBe('connecting')
})

/** A page whose replica ends because the browser has closed its database. */
function interruptedPage(open: (attempt: number) => Promise<Tab>) {
  vi.stubGlobal('document', { visibilityState: 'visible' })
  const told: string[] = []
  const released: string[] = []
  const first = visit('first', Promise.resolve())
  Object.assign(first.tab, { session: 'held', releaseSession: () => void released.push('first') })
  let attempts = 0
  const backing = new ReopeningTab(
    first.tab,
    (_, known) => (known ? open(++attempts) : Promise.reject(new Error('not known'))),
    ({ code, message }) => void told.push(`${code}: ${message}`),
  )
  const interrupt = (): void => first.tab.onrestart?.(new KeeperError('StorageFailed', 'closed'))
  return { backing, interrupt, told, released, first, attempts: () => attempts }
}

test('after the browser closes the database, a new replica starts and takes over the pending file', async () => {
  const next = visit('next', Promise.resolve())
  Object.assign(next.tab, { openFiles: async () => ({ store: async () => 'kept' }) })
  const page = interruptedPage(async (attempt) => {
    if (attempt < 3) throw new KeeperError('StorageFailed', 'not yet')
    return next.tab
  })
  let fail = (_: Error): void => undefined
  const storing = new Promise((_, reject) => {
    fail = reject
  })
  Object.assign(page.first.tab, { started: { browser: 'b1' }, openFiles: async () => ({ store: () => storing }) })
  const kept = page.backing.files.store(new Blob(), 'ab')
  await settled()
  page.interrupt()
  fail(new KeeperError('Closed', 'The replica has ended.'))
  expect(page.released).toEqual([])
  expect(await page.backing.connect()).toBe('next')
  expect([await kept, page.attempts(), page.released, page.told]).toEqual(['kept', 3, [], []])
  expect(next.tab.session).toBe('held')
})

/**
 * Fails each replica after it has run for `lasts` milliseconds. Returns the pauses before the
 * restarts.
 */
async function failRepeatedly(lasts: number, times: number) {
  await import('../../../src/keeper/tab/closed-storage.ts')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] })
  const clock = vi.spyOn(pageClock, 'now').mockImplementation(() => Date.now())
  const pauses: number[] = []
  let failedAt = 0
  const page = interruptedPage(async (): Promise<Tab> => {
    pauses.push(Date.now() - failedAt)
    return page.first.tab
  })
  for (let n = 0; n < times && page.told.length === 0; n++) {
    failedAt = Date.now()
    page.interrupt()
    await vi.dynamicImportSettled()
    await vi.runAllTimersAsync()
    await vi.advanceTimersByTimeAsync(lasts)
  }
  clock.mockRestore()
  return { pauses, told: page.told }
}

test('storage that fails after each start is restarted with backoff, and then given up', async () => {
  expect(await failRepeatedly(100, 20)).toEqual({
    pauses: [0, 250, 500, 1000, 2000, 4000, 8000],
    told: [expect.stringMatching(/^StorageFailed: .* still fails after 7 restarts \(closed\)/)],
  })
})

test('occasional storage failures never reach the limit', async () => {
  expect(await failRepeatedly(10_000, 20)).toEqual({ pauses: Array(20).fill(0), told: [] })
})

test('when the browser deletes the data, the page is notified immediately, and nothing restarts', async () => {
  const page = interruptedPage(async () => {
    throw new KeeperError('NoNode', 'nothing here')
  })
  page.interrupt()
  await expect(page.backing.connect()).rejects.toMatchObject({
    code: 'SessionExpired',
    cause: { code: 'StorageFailed', message: expect.stringMatching(/data of this site was deleted/) },
  })
  expect([page.attempts(), page.released]).toEqual([1, ['first']])
  expect(page.told).toEqual([expect.stringMatching(/^StorageFailed: The data of this site was deleted/)])
})

test('a keeper can be closed while it waits for the browser to reopen its storage', async () => {
  const page = interruptedPage(async () => {
    throw new KeeperError('StorageFailed', 'not yet')
  })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  page.interrupt()
  await vi.dynamicImportSettled()
  while (page.attempts() < 3) await vi.advanceTimersToNextTimerAsync()
  // The timer of the next attempt never fires, so this would hang if it waited for that.
  await page.backing.close()
  expect(page.attempts()).toBe(3)
  expect(page.told).toEqual([])
})
