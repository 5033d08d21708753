import { afterEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import type { PageSignaling } from '../../../src/keeper/joining/page-signaling.ts'
import { checkOpenOptions } from '../../../src/keeper/options.ts'
import { createTab } from '../../../src/keeper/tab-backend.ts'
import type { WorkerEvent } from '../../../src/replica/service/service-api.ts'
import { PlainSignaling } from '../../../src/signaling/plain-signaling.ts'
import type { Signaling } from '../../../src/signaling/signaling.ts'
import type { Stop } from '../../../src/tab/tab.ts'
import type { WorkerHost } from '../../../src/tab/worker-host.ts'

afterEach(() => vi.unstubAllGlobals())

/**
 * A page whose browser grants no lock, or all of them when `freed` resolves. `joined`: the topics
 * that it is in. `said`: the kinds of signals that it has sent.
 */
function pageOf(
  iceServers: () => Promise<readonly RTCIceServer[]>,
  more: { empty?: boolean; join?: EnsembleId; freed?: Promise<void> } = {},
) {
  const page = new EventTarget()
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page))
  vi.stubGlobal('document', Object.assign(new EventTarget(), { visibilityState: 'visible' }))
  vi.stubGlobal('navigator', { locks: { request: () => more.freed ?? new Promise(() => undefined) } })
  const [joined, said] = [[] as string[], [] as string[]]
  const medium: Signaling = {
    join: async (topic) => void joined.push(topic),
    send: ({ kind }) => void said.push(kind),
    leave: () => void joined.splice(0),
  }
  const setup: PageSignaling = {
    name: 'e',
    topic: 'members',
    key: null,
    servers: null,
    urls: [],
    acrossBrowsers: false,
    introductions: null,
    signaling: new PlainSignaling(medium),
    clients: { topic: 'clients', signaling: new PlainSignaling(medium) },
    mismatchTopic: 'mismatches',
    openMedium: () => medium,
    iceServers,
    end: () => undefined,
  }
  const died: KeeperError[] = []
  const host = {
    terminate: () => undefined,
    clientChannel: () => new MessageChannel(),
    died: (why: KeeperError) => void died.push(why),
    call: async (): Promise<unknown> => null,
    replica: new Proxy({}, { get: () => () => host.call() }),
    vanished: () => void died.push(new KeeperError('WorkerFailed')),
    onevent: (_: WorkerEvent): void => undefined,
    left: [] as unknown[],
    leave: (...how: unknown[]) => {
      host.left.push(how)
      return { sent: Promise.resolve(), ended: Promise.resolve() }
    },
  }
  const started = {
    ensemble: 'a'.repeat(32) as EnsembleId,
    replica: 1 as ReplicaId,
    incarnation: 1,
    browser: 'b',
    lock: 'l',
    founded: true,
    empty: more.empty === true,
    wasNeverWritten: true,
    forkedFrom: null,
    endedSessions: [],
  }
  const silent = { ensemble: () => undefined, notice: () => undefined, progress: () => undefined }
  const options = { ...checkOpenOptions({ ensemble: 'e' }), ...(more.join ? { join: more.join } : {}) }
  const tab = createTab(host as unknown as WorkerHost, started, options, setup, silent)
  const leave = (persisted: boolean) => tab.leave({ persisted })
  return { tab, joined, said, leave, died, host, setup }
}

test('a page that is left while it fetches its ICE servers does not join afterwards', async () => {
  let answer = (_: readonly RTCIceServer[]): void => undefined
  const { tab, joined, leave } = pageOf(
    () =>
      new Promise((resolve) => {
        answer = resolve
      }),
  )
  const joining = tab.join()
  leave(true)
  answer([])
  await joining
  expect(joined).toEqual([])
})

test('a page accepts thin clients from when its replica serves until the page is left', async () => {
  const serving = { kind: 'changed', state: { serving: true, epoch: {}, electorate: [] } } as never
  const { tab, joined, leave, host } = pageOf(async () => [])
  await tab.join()
  expect(joined).not.toContain('clients')
  host.onevent(serving)
  await vi.waitFor(() => expect(joined).toContain('clients'), 60_000)
  leave(true)
  const late = pageOf(async () => [])
  late.host.onevent(serving)
  late.leave(true)
  await import('../../../src/keeper/startup-chunk.ts')
  await new Promise((resolve) => setTimeout(resolve))
  expect(late.joined).toEqual([])
})

test("a closing page announces the end of its session, even if a frozen tab holds the session's lock", async () => {
  const { tab, said, leave, host } = pageOf(async () => [])
  await tab.join()
  void tab.holdSession('0'.repeat(16))
  leave(false)
  expect(said).toContain('sessionEnded')
  expect(host.left).toEqual([['0'.repeat(16), false]])
})

test('a page announces its session only after it has joined', async () => {
  const { tab, said, setup } = pageOf(async () => [])
  let enter = (): void => undefined
  const entered = new Promise<void>((resolve) => {
    enter = resolve
  })
  const join = setup.signaling.join.bind(setup.signaling)
  setup.signaling.join = (...given) => entered.then(() => join(...given))
  vi.stubGlobal('navigator', { locks: { request: (_: string, __: unknown, hold: () => Promise<void>) => hold() } })
  void tab.join()
  const holding = tab.holdSession('0'.repeat(16))
  await new Promise((resolve) => setTimeout(resolve))
  expect(said).not.toContain('sessionOpened')
  enter()
  await holding
  expect(said).toContain('sessionOpened')
})

test('a closing page emits no close event to the application, which could only report errors', async () => {
  const { tab, leave, host } = pageOf(async () => [])
  host.onevent({ kind: 'changed', state: { serving: true, epoch: {}, electorate: [] } } as never)
  const pipe = await tab.connect()
  const told: string[] = []
  pipe.onclose = (reason) => void told.push(reason)
  leave(false)
  await tab.close()
  expect(told).toEqual([])
})

test('a page without data gives up if only members with another secret answer, unless it has an invitation', () => {
  const now = vi.spyOn(performance, 'now')
  try {
    const outcome = (more: { join?: EnsembleId }) => {
      const { host, died } = pageOf(async () => [], { empty: true, ...more })
      now.mockReturnValue(0)
      host.onevent({ kind: 'notice', code: 'WrongSecret', message: 'another one', peer: 2 as ReplicaId })
      now.mockReturnValue(10_000)
      host.onevent({ kind: 'tick' })
      return died.map(({ code }) => code)
    }
    expect(outcome({})).toEqual(['WrongSecret'])
    expect(outcome({ join: 'a'.repeat(32) as EnsembleId })).toEqual([])
  } finally {
    now.mockRestore()
  }
})

test('a replica that needs a restart while it closes reports only a failure of its storage', async () => {
  const outcome = async (stop: Stop) => {
    const { tab, died } = pageOf(async () => [])
    const closing = tab.close()
    tab.restart(stop)
    await closing
    return died.map(({ code }) => code)
  }
  expect(await outcome({ kind: 'otherLogNeeded', error: new KeeperError('Closed') })).toEqual([])
  expect(await outcome({ kind: 'failed', error: new KeeperError('WorkerFailed') })).toEqual([])
  expect(await outcome({ kind: 'failed', error: new KeeperError('StorageFailed') })).toEqual(['StorageFailed'])
})

test('a worker whose lock becomes free has failed, unless it released the lock while closing', async () => {
  const outcome = async (closes: boolean) => {
    let free = (): void => undefined
    const freed = new Promise<void>((resolve) => {
      free = resolve
    })
    const { tab, died, host } = pageOf(async () => [], { freed })
    host.call = async () => {
      free()
      await new Promise((resolve) => setTimeout(resolve))
      return null
    }
    await (closes ? tab.close() : host.call())
    return died.map(({ code }) => code)
  }
  expect(await outcome(false)).toEqual(['WorkerFailed'])
  expect(await outcome(true)).toEqual([])
})
