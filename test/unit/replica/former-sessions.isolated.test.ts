import { MessageChannel } from 'node:worker_threads'
import { expect, it } from 'vitest'
import { sessionToHex } from '../../../src/base/ids.ts'
import { sessionLock } from '../../../src/base/liveness-locks.ts'
import { Client } from '../../../src/client/client.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { Service } from '../../../src/replica/service/service.ts'
import type { FormerSession, WorkerEvent } from '../../../src/replica/service/service-api.ts'
import { workerPlatform } from '../../../src/replica/service/worker-platform.ts'
import { Server } from '../../../src/sessions/server.ts'
import { storedReplicas } from '../../../src/storage/database.ts'
import { tryLock } from '../../../src/storage/locks.ts'
import { browser } from './parent.ts'

const clock = {
  now: () => performance.now(),
  after: (ms: number, then: () => void) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  },
}

/**
 * A page of this browser: the service of its worker, and a client that connects as soon as the
 * worker reports that it serves.
 */
async function page(
  { claim, databases, locks }: ReturnType<typeof browser>,
  formerSessions: readonly FormerSession[] = [],
) {
  const service = new Service({
    claim: async () => ({ ...(await claim()), lock: 'its lock' }),
    adopt: async () => null,
    storedReplicas: (_, ensemble) => storedReplicas('shop', ensemble, databases),
    newerVoters: async () => [],
    server: () => new Server(),
    post: (event) => port1.postMessage(event),
    platform: workerPlatform,
    pipe: (port) => port as never,
    locks: locks as unknown as LockManager,
    leading: () => undefined,
    notLeading: () => undefined,
    exit: () => undefined,
  })
  const { port1, port2 } = new MessageChannel()
  const serves = new Promise<void>((resolve) => {
    port2.on('message', (event: WorkerEvent) => event.kind === 'changed' && event.state.serving && resolve())
  })
  const started = await service.start({ ensemble: 'shop', voters: 3, create: 'auto', formerSessions })
  const connect = async () => {
    await serves
    const [mine, theirs] = memoryPipe()
    await service.connectClient(theirs as unknown as MessagePort, 'page')
    return mine
  }
  const client = Client.connect(connect, { clock, random: () => 0.5, keptByHost: true })
  await client.connected()
  const end = async (): Promise<void> => {
    await service.close()
    port2.close()
  }
  return { client, service, started, end }
}

it('a worker ends the sessions of pages that are gone before it serves its own page, but not the session of a live page', async () => {
  const shared = browser()
  const before = await page(shared)
  const { ensemble } = before.started
  const lockOf = (client: Client): string => sessionLock(ensemble, sessionToHex(client.sessionId))
  await before.client.create('/held', null, { mode: 'ephemeral' })
  await before.end()

  const living = await page(shared, [])
  await living.client.create('/living', null, { mode: 'ephemeral' })
  const lock = await tryLock(shared.locks, lockOf(living.client))
  await living.end()

  const others = [sessionLock('0'.repeat(32) as typeof ensemble, '0'.repeat(16)), 'not ours']
  const sessions = [lockOf(before.client), lockOf(living.client), ...others]
  const next = await page(
    shared,
    sessions.map((one) => ({ lock: one, left: false })),
  )
  expect(next.started.endedSessions).toEqual([lockOf(before.client)])
  expect(await next.client.exists('/held')).toBeNull()
  expect(await next.client.exists('/living')).not.toBeNull()
  lock?.release()
  await next.end()
})

it("a worker waits for the locks of other pages' sessions, not for its own page's, and for none after the page was left", async () => {
  const shared = browser()
  const { service, started, end } = await page(shared)
  const [own, other] = ['1'.repeat(16), '2'.repeat(16)]
  const lockOf = (session: string): string => sessionLock(started.ensemble, session)
  const awaited = async (): Promise<unknown[]> => {
    await service.sessionOpened(other)
    await new Promise((resolve) => setTimeout(resolve, 20))
    return (await shared.locks.query()).pending.map(({ name }) => name)
  }
  // A page that goes on with its session and a new worker holds the lock before it says so.
  const held = [await tryLock(shared.locks, lockOf(own)), await tryLock(shared.locks, lockOf(other))]
  expect(await awaited()).toEqual([lockOf(own), lockOf(other)])
  await service.holdsSession(own)
  expect(await awaited()).toEqual([lockOf(other)])
  await service.leave(own, false)
  expect(await awaited()).toEqual([])
  for (const lock of held) lock?.release()
  await end()
})
