import 'fake-indexeddb/auto'
import { expect, it, onTestFinished, vi } from 'vitest'
import { BUILD } from '../../../src/base/build.ts'
import { KeeperError } from '../../../src/base/errors.ts'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { browserFiles } from '../../../src/files/browser-store.ts'
import { ReplicaFiles } from '../../../src/files/replica-files.ts'
import type { FileStore } from '../../../src/files/store.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { answering } from '../../../src/replica/service/reply.ts'
import { Service, type ServiceOptions } from '../../../src/replica/service/service.ts'
import type { StartOptions } from '../../../src/replica/service/service-api.ts'
import { workerPlatform } from '../../../src/replica/service/worker-platform.ts'
import { Server } from '../../../src/sessions/server.ts'
import { storedReplicas } from '../../../src/storage/database.ts'
import { browser } from './parent.ts'

const never = (): never => {
  throw new Error('not reached')
}
/** The service of a worker whose storage fails, as the page sees it. */
const service = () =>
  answering(
    new Service({
      claim: () => Promise.reject(new KeeperError('StorageFailed', 'the disk is full', { path: 'log' })),
      adopt: never,
      storedReplicas: never,
      newerVoters: async () => [],
      server: () => new Server(),
      platform: workerPlatform,
      post: never,
      pipe: never,
      locks: { request: never, query: never },
      leading: never,
      notLeading: never,
      exit: never,
    }),
  )
const options: StartOptions = { ensemble: 'e', voters: 3, create: 'auto' }

it('accepts a page of its own version, and asks any other to reload', async () => {
  expect(await service().hello(BUILD)).toEqual({ ok: true })
  const refused = await service().hello('tabkeeper 0.0.1')
  expect(refused).toMatchObject({ ok: false, error: { code: 'UpdateNeeded' } })
})

it('returns errors as data, with code and path', async () => {
  const refused = await service().start(options)
  const message = 'the disk is full'
  const thrown = { name: 'KeeperError', message, stack: expect.stringContaining('service.isolated.test.ts') }
  expect(refused).toEqual({ ok: false, error: { code: 'StorageFailed', message, path: 'log', thrown } })
})

it('refuses every call but `hello` and `close` before it has started, and never throws', async () => {
  const idle = service()
  const peer = 1 as ReplicaId
  const replies = await Promise.all([
    idle.addLink(peer, 1, {} as never),
    idle.dropLink(peer, 1),
    idle.bindLink(peer, 1, { dialed: true, mine: '', theirs: '' }),
    idle.introduce(peer, 'text'),
    idle.connectClient({} as never, 'page'),
    idle.answerOffline([new Uint8Array(1)]),
    idle.connectFiles({} as never),
    idle.inspect(),
    idle.stepDown('why'),
    idle.reconfig([peer]),
    idle.pageHidden(true),
    idle.saidGoodbye(peer),
    idle.sessionOpened('0123456789abcdef'),
    idle.holdsSession('0123456789abcdef'),
    idle.sessionEnded('0123456789abcdef'),
    idle.leave(null, false),
    idle.discard(),
  ])
  for (const reply of replies) expect(reply).toMatchObject({ ok: false, error: { code: 'BadArguments' } })
  expect(await idle.close()).toEqual({ ok: true })
})

/** Returns the parts of a service that can start, and the function that claims its browser's log. */
function workingParts(): { claim: ReturnType<typeof browser>['claim']; parts: ServiceOptions } {
  const { claim, databases, locks } = browser()
  const parts: ServiceOptions = {
    claim: async () => ({ ...(await claim()), lock: 'its lock' }),
    adopt: async () => null,
    storedReplicas: (_, ensemble) => storedReplicas('shop', ensemble, databases),
    newerVoters: async () => [],
    server: () => new Server(),
    platform: workerPlatform,
    pipe: never,
    post: () => undefined,
    locks: locks as unknown as LockManager,
    leading: () => undefined,
    notLeading: () => undefined,
    exit: () => undefined,
  }
  return { claim, parts }
}

it.each(['close', 'discard'] as const)(
  'has released its identity when it answers to `%s`, and closing it again does no harm',
  async (end) => {
    const { claim, parts } = workingParts()
    const running = new Service(parts)
    const { replica } = await running.start(options)
    await running[end]()
    const next = await claim()
    expect(next.recovered.replica === replica).toBe(end === 'close')
    await Promise.all([running.close(), running.close()])
    // The second call has not released the identity that the next page has claimed.
    expect((await claim()).recovered.replica).not.toBe(next.recovered.replica)
  },
)

// A worker that WebKit terminates with an open database can block the deletion of that database.
it('in WebKit, has closed the database of files when it answers to `close`', async () => {
  vi.stubGlobal('navigator', { userAgent: 'AppleWebKit/605' })
  onTestFinished(() => void vi.unstubAllGlobals())
  const random = (into: Uint8Array<ArrayBuffer>) => crypto.getRandomValues(into)
  const { promise: opened, resolve } = Promise.withResolvers<FileStore>()
  const running = new Service({
    ...workingParts().parts,
    files(context) {
      const platform = browserFiles(context.ensemble, undefined, { logReserve: () => 0, mayBeStopped: true })
      resolve(platform.store())
      return new ReplicaFiles(context, { ...platform, store: () => opened, clock: nodeClock, random })
    },
  })
  await running.start(options)
  await (await (await opened).draft('a', 0)).finish(new Uint8Array(0))
  const close = vi.spyOn(IDBDatabase.prototype, 'close')
  onTestFinished(() => close.mockRestore())
  await running.close()
  expect(close.mock.contexts).toContainEqual(
    expect.objectContaining({ name: expect.stringMatching(/^tabkeeper-files/) }),
  )
})
