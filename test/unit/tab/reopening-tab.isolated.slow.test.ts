import { afterEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { pageClock } from '../../../src/tab/page/clock.ts'
import { ReopeningTab, type StartTerms } from '../../../src/tab/reopening-tab.ts'
import type { Stop, Tab } from '../../../src/tab/tab.ts'
import { ManualClock, ScriptedServer, STAT, settled } from '../client/scripted-server.ts'
import { stubPage } from '../lifecycle/browser-events.ts'

/** The backends of the current test, which listen to the page's events until they are closed. */
const opened: ReopeningTab[] = []

afterEach(async () => {
  await Promise.all(opened.splice(0).map((one) => one.close()))
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

/** A page's replica, which needs its links: it serves once `joined` has resolved. */
function visit(name: string, joined: Promise<void>) {
  const end = (): void => {
    tab.failure ??= new KeeperError('Closed', `${name} has ended`)
  }
  const tab = {
    started: { ensemble: 'a'.repeat(32), browser: 'b1' },
    failure: null as KeeperError | null,
    onstop: null as Tab['onstop'],
    join: () => joined,
    keepSession: () => undefined,
    holdSession: async () => undefined,
    releaseSession: () => undefined,
    disconnect: () => undefined,
    leave: end,
    freeze: end,
    close: async () => end(),
    restart: (stop: Stop) => {
      if (tab.failure === null) tab.onstop?.(stop)
      end()
    },
    connect: async () => {
      await joined
      if (tab.failure !== null) throw tab.failure
      return name as unknown as FramePipe
    },
  }
  return { tab: tab as unknown as Tab }
}

/** Opens a backend whose first replica is `first`, and whose later ones come from `next`. */
async function reopening(first: Tab, next: (terms: StartTerms) => Promise<Tab>, told: string[] = []) {
  const backing = await ReopeningTab.open({
    start: async (terms) => (terms.ensemble === null ? first : next(terms)),
    isIrreplaceable: () => false,
    notice: ({ code, message }) => void told.push(`${code}: ${message}`),
  })
  opened.push(backing)
  return backing
}

/** The page's own events: it enters the back/forward cache by `leave`, and returns by `show`. */
function cachedPage() {
  const { fire } = stubPage()
  return { leave: () => fire('pagehide', { persisted: true }), show: () => fire('pageshow') }
}

/** A start that ends only when it is cancelled. */
const untilCancelled = ({ cancelled }: StartTerms): Promise<Tab> =>
  new Promise((_, reject) => cancelled.addEventListener('abort', () => reject(cancelled.reason)))

test.each([
  ['pagehide', 'pageshow'],
  ['freeze', 'resume'],
])('%s ends the first worker while it starts, and %s starts another', async (away, back) => {
  const { fire } = stubPage()
  const starts: AbortSignal[] = []
  const opening = ReopeningTab.open({
    start: async (terms) =>
      starts.push(terms.cancelled) === 1 ? untilCancelled(terms) : visit('second', Promise.resolve()).tab,
    isIrreplaceable: () => true,
    notice: () => undefined,
  })
  await settled()
  // A page that the browser does not keep needs no care.
  fire('pagehide', { persisted: false })
  expect(starts[0]?.aborted).toBe(false)
  fire(away, { persisted: true })
  expect(starts[0]?.aborted).toBe(true)
  await settled()
  expect(starts).toHaveLength(1)
  fire(back)
  opened.push(await opening)
  expect(await opened[0]?.connect()).toBe('second')
  // From now on the tab itself ends its worker.
  fire(away, { persisted: true })
  expect(starts[1]?.aborted).toBe(false)
})

test('an error of the first start rejects `open`, without a retry or a notice', async () => {
  stubPage()
  const error = new KeeperError('StorageFailed', 'the disk is full')
  const parts = { start: vi.fn(() => Promise.reject(error)), isIrreplaceable: () => false, notice: vi.fn() }
  await expect(ReopeningTab.open(parts)).rejects.toBe(error)
  expect([parts.start.mock.calls.length, parts.notice.mock.calls.length]).toEqual([1, 0])
})

test.each([true, false])('the next worker learns whether the last one ended in a wait: %s', async (endedInWait) => {
  stubPage()
  const first = Object.assign(visit('first', Promise.resolve()).tab, { endedInWait })
  const next = vi.fn(async (_: StartTerms) => visit('second', Promise.resolve()).tab)
  const backing = await reopening(first, next)
  first.restart({ kind: 'otherLogNeeded', error: new KeeperError('Closed') })
  expect(await backing.connect()).toBe('second')
  expect(next.mock.calls).toMatchObject([[{ continuesWait: endedInWait }]])
})

const EVENTS = [
  'freeze',
  'resume',
  'pagehide',
  'pageshow',
  'failed',
  'otherLogNeeded',
  'bad start',
  'bad join',
] as const

const sequencesOf = (length: number): (typeof EVENTS)[number][][] =>
  length === 0 ? [[]] : sequencesOf(length - 1).flatMap((before) => EVENTS.map((event) => [...before, event]))

test('after any three events, a call that was made meanwhile reaches the only running replica', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  for (const sequence of sequencesOf(3)) {
    const { fire } = stubPage()
    const tabs = [visit('0', Promise.resolve()).tab]
    const troubles: string[] = []
    const told: string[] = []
    const start = async (): Promise<Tab> => {
      const trouble = troubles.shift()
      if (trouble === 'bad start') throw new KeeperError('StorageFailed', 'busy')
      const { tab } = visit(`${tabs.length}`, trouble ? Promise.reject(new Error('refused')) : Promise.resolve())
      tabs.push(tab)
      return tab
    }
    const backing = await reopening(tabs[0] as Tab, start, told)
    for (const event of sequence) {
      if (event === 'bad start' || event === 'bad join') troubles.push(event)
      else if (event !== 'failed' && event !== 'otherLogNeeded') fire(event, { persisted: true })
      else tabs.at(-1)?.restart({ kind: event, error: new KeeperError('StorageFailed', 'closed') })
      await vi.advanceTimersByTimeAsync(0)
    }
    const connecting = backing.connect()
    fire('resume')
    fire('pageshow')
    await vi.runAllTimersAsync()
    const running = tabs.flatMap((tab, at) => (tab.failure === null ? [`${at}`] : []))
    expect({ sequence, running, told }).toEqual({ sequence, running: [await connecting], told: [] })
    await opened.pop()?.close()
  }
})

test('a page that is left again while it is being restored connects when it finally returns', async () => {
  const { leave, show } = cachedPage()
  let join = (): void => {}
  const slow = new Promise<void>((resolve) => {
    join = resolve
  })
  let open = (): void => {}
  const later = new Promise<void>((resolve) => {
    open = resolve
  })
  const [first, second, third] = [visit('first', later), visit('second', slow), visit('third', Promise.resolve())]
  const starts = [async () => second.tab, () => later.then(() => third.tab)]
  const backing = await reopening(first.tab, () => starts.shift()?.() ?? Promise.reject(new Error('a fourth')))
  await backing.holdSession('0'.repeat(16), 6000)
  leave()
  const connecting = backing.connect()
  connecting.catch(() => undefined)
  // The page comes back with the second replica, and is left while that joins.
  show()
  await new Promise((resolve) => setTimeout(resolve))
  leave()
  // It comes back for good. The join ends only now, and the third replica opens after that.
  show()
  join()
  await new Promise((resolve) => setTimeout(resolve))
  open()
  expect(await connecting).toBe('third')
})

test('a page that was left while connecting retries, but one whose worker has died does not', async () => {
  const outcome = async (isLeft: boolean): Promise<unknown> => {
    const { leave, show } = cachedPage()
    const { tab } = visit('first', Promise.resolve())
    const backing = await reopening(tab, async () => visit('second', Promise.resolve()).tab)
    const connect = async (): Promise<never> => {
      if (isLeft) leave()
      else tab.onstop?.({ kind: 'died', error: new KeeperError('WorkerFailed') })
      throw new KeeperError('SessionExpired')
    }
    Object.assign(tab, { connect })
    const connecting = backing.connect().catch(({ code }: KeeperError) => code)
    await settled()
    show()
    return connecting.finally(() => backing.close())
  }
  expect([await outcome(true), await outcome(false)]).toEqual(['second', 'SessionExpired'])
})

test('a restarted replica that leads alone serves the page before it has announced itself', async () => {
  const { tab } = visit('next', Promise.resolve())
  const page = await interruptedPage(async () => Object.assign(tab, { join: () => new Promise(() => undefined) }))
  page.interrupt()
  expect(await page.backing.connect()).toBe('next')
})

test('a restored page can be closed while it waits for a replica held by a possibly frozen tab', async () => {
  const { leave, show } = cachedPage()
  const backing = await reopening(visit('first', Promise.resolve()).tab, untilCancelled)
  leave()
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
  const { leave, show } = cachedPage()
  const server = new ScriptedServer()
  const [first, second] = [visit('first', Promise.resolve()), visit('second', Promise.resolve())]
  for (const { tab } of [first, second]) Object.assign(tab, { connect: server.connect })
  const start = (): Promise<Tab> => settled().then(() => second.tab)
  const backing = await reopening(Object.assign(first.tab, { hasSibling: endsSession }), start)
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
  leave()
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
  await microtasks()
  await settled()
  // The old session's client has asked for a connection too, and closed it.
  const connection = server.connections.slice(1).find(({ closed }) => !closed)
  await connection?.welcome()
  const [request] = connection?.requests ?? []
  await connection?.reply(request?.xid ?? 0, 'exists', { stat: STAT })
  expect(await called).toMatchObject({ version: 0 })
})

test('a page that is left during its reconnect backoff gives up its ended session immediately', async () => {
  const { leave } = cachedPage()
  const server = new ScriptedServer()
  const { tab } = visit('first', Promise.resolve())
  Object.assign(tab, { connect: server.connect })
  const backing = await reopening(Object.assign(tab, { hasSibling: true }), async () => tab)
  const sessions = new Sessions(backing.connect, {
    clock: new ManualClock(),
    random: () => 0.5,
    host: backing.sessionHost,
  })
  await settled()
  await server.last.welcome()
  await server.last.cut()
  expect(sessions.state).toBe('suspended')
  leave()
  await settled()
  expect(sessions.state).toBe('connecting')
})

/** A page whose replica ends because the browser has closed its database. */
async function interruptedPage(open: (attempt: number) => Promise<Tab>) {
  stubPage()
  const told: string[] = []
  const released: string[] = []
  const first = visit('first', Promise.resolve())
  Object.assign(first.tab, { session: 'held', releaseSession: () => void released.push('first') })
  let attempts = 0
  const backing = await reopening(
    first.tab,
    ({ mustBeStored }) => (mustBeStored ? open(++attempts) : Promise.reject(new Error('not known'))),
    told,
  )
  const interrupt = (): void =>
    first.tab.onstop?.({ kind: 'failed', error: new KeeperError('StorageFailed', 'closed') })
  return { backing, interrupt, told, released, first, attempts: () => attempts }
}

test('after the browser closes the database, a new replica starts and takes over the pending file', async () => {
  const next = visit('next', Promise.resolve())
  Object.assign(next.tab, { openFiles: async () => ({ store: async () => 'kept' }) })
  const page = await interruptedPage(async (attempt) => {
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
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] })
  const clock = vi.spyOn(pageClock, 'now').mockImplementation(() => Date.now())
  const pauses: number[] = []
  let failedAt = 0
  const page = await interruptedPage(async (): Promise<Tab> => {
    pauses.push(Date.now() - failedAt)
    return page.first.tab
  })
  for (let n = 0; n < times && page.told.length === 0; n++) {
    failedAt = Date.now()
    page.interrupt()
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
  const page = await interruptedPage(async () => {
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
  const page = await interruptedPage(async () => {
    throw new KeeperError('StorageFailed', 'not yet')
  })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  page.interrupt()
  while (page.attempts() < 3) await vi.advanceTimersToNextTimerAsync()
  // The timer of the next attempt never fires, so this would hang if it waited for that.
  await page.backing.close()
  expect(page.attempts()).toBe(3)
  expect(page.told).toEqual([])
})
