import 'fake-indexeddb/auto'
import { expect, it } from 'vitest'
import { BUILD } from '../../../src/base/build.ts'
import { KeeperError } from '../../../src/base/errors.ts'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { answering } from '../../../src/replica/service/reply.ts'
import { Service } from '../../../src/replica/service/service.ts'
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

it.each(['close', 'discard'] as const)(
  'has released its identity when it answers to `%s`, and closing it again does no harm',
  async (end) => {
    const { claim, databases, locks } = browser()
    const running = new Service({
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
    })
    const { replica } = await running.start(options)
    await running[end]()
    const next = await claim()
    expect(next.recovered.replica === replica).toBe(end === 'close')
    await Promise.all([running.close(), running.close()])
    // The second call has not released the identity that the next page has claimed.
    expect((await claim()).recovered.replica).not.toBe(next.recovered.replica)
  },
)
