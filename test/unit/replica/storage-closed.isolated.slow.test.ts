import 'fake-indexeddb/auto'
import { MessageChannel } from 'node:worker_threads'
import { forceCloseDatabase } from 'fake-indexeddb'
import { expect, it, vi } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { answering } from '../../../src/replica/service/reply.ts'
import { Service } from '../../../src/replica/service/service.ts'
import type { WorkerEvent } from '../../../src/replica/service/service-api.ts'
import { workerPlatform } from '../../../src/replica/service/worker-platform.ts'
import { Server } from '../../../src/sessions/server.ts'
import { storedReplicas } from '../../../src/storage/database.ts'
import { openIndexedDbLog } from '../../../src/storage/indexeddb-txn-log.ts'
import { databaseName } from '../../../src/storage/names.ts'
import { browser } from './parent.ts'

/** A worker whose replica runs, and the connections that it has opened to databases. */
async function worker(here: ReturnType<typeof browser>, join: Parameters<Service['start']>[0]) {
  const opened: IDBDatabase[] = []
  const { open } = here.databases
  vi.spyOn(here.databases, 'open').mockImplementation((...of) => {
    const request = open.apply(here.databases, of)
    request.addEventListener('success', () => opened.push(request.result))
    return request
  })
  const service = answering(
    new Service({
      claim: async ({ join: ensemble, mustBeStored = false }) => {
        const claim = await here.claim({ mustBeStored, ...(ensemble === undefined ? {} : { ensemble }) })
        return { ...claim, lock: 'its lock' }
      },
      adopt: async () => null,
      storedReplicas: (_, ensemble) => storedReplicas('shop', ensemble, here.databases),
      newerVoters: async () => [],
      server: () => new Server(),
      post: (event) => port1.postMessage(event),
      platform: workerPlatform,
      pipe: () => {
        throw new Error('not reached')
      },
      locks: here.locks as unknown as LockManager,
      leading: () => undefined,
      notLeading: () => undefined,
      exit: () => undefined,
    }),
  )
  const { port1, port2 } = new MessageChannel()
  const ended = new Promise<WorkerEvent>((resolve) => {
    port2.on('message', (event: WorkerEvent) => {
      if (event.kind === 'ended') resolve(event)
    })
  })
  const started = await service.start(join)
  vi.restoreAllMocks()
  const closeDatabases = (): void => {
    for (const one of opened) forceCloseDatabase(one as never)
  }
  return { service, started, ended, closeDatabases, hangUp: () => port2.close() }
}

const first = { ensemble: 'shop', voters: 3, create: 'auto' } as const

it('a replica reports that the browser closed its database, and the next worker reopens that replica', async () => {
  const here = browser()
  const { service, started, ended, closeDatabases, hangUp } = await worker(here, first)
  if (!started.ok) throw new Error(started.error.message)
  closeDatabases()
  expect(await ended).toMatchObject({ mayRestart: true, error: { code: 'StorageFailed' } })
  await service.close()
  const next = await worker(here, { ...first, create: 'never', join: started.value.ensemble, mustBeStored: true })
  expect(next.started).toMatchObject({ ok: true, value: { replica: started.value.replica } })
  await next.service.close()
  hangUp()
  next.hangUp()
})

it.each([
  ['UnknownError', true],
  ['QuotaExceededError', false],
])('after a write has failed with %s, a restart is advised: %s', async (name, mayRestart) => {
  const { service, ended, hangUp } = await worker(browser(), first)
  const failing = vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(() => {
    throw new DOMException('refused', name)
  })
  expect(await ended).toMatchObject({ mayRestart, error: { message: expect.stringContaining(name) } })
  failing.mockRestore()
  await service.close()
  hangUp()
})

it('a replica whose log was taken over does not restart', async () => {
  const here = browser()
  const { service, started, ended, hangUp } = await worker(here, first)
  if (!started.ok) throw new Error(started.error.message)
  const next = await openIndexedDbLog(here.databases, databaseName('shop', started.value))
  expect(await ended).toMatchObject({ mayRestart: false, error: { code: 'StorageFailed' } })
  await Promise.all([service.close(), next?.log.close()])
  hangUp()
})

it('the next worker of the page does not start an empty replica if the browser has deleted the data', async () => {
  const here = browser()
  const { service, started, ended, closeDatabases, hangUp } = await worker(here, first)
  if (!started.ok) throw new Error(started.error.message)
  closeDatabases()
  await ended
  await service.close()
  for (const { name = '' } of await here.databases.databases()) here.databases.deleteDatabase(name)
  const next = await worker(here, { ...first, create: 'never', join: started.value.ensemble, mustBeStored: true })
  expect(next.started).toMatchObject({ ok: false, error: { code: 'NoNode' } })
  expect(await storedReplicas('shop', started.value.ensemble, here.databases)).toEqual([] as ReplicaId[])
  hangUp()
  next.hangUp()
})
