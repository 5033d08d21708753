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
      claim: async ({ join: ensemble, known = false }) => {
        const claim = await here.claim({ known, ...(ensemble === undefined ? {} : { ensemble }) })
        return { ...claim, lock: 'its lock' }
      },
      adopt: async () => null,
      storedReplicas: (_, ensemble) => storedReplicas('shop', ensemble, here.databases),
      server: () => new Server(),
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
  const started = await service.start(join, port1 as unknown as MessagePort)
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
  expect(await ended).toMatchObject({ databaseClosed: true, error: { code: 'StorageFailed' } })
  await service.close()
  const next = await worker(here, { ...first, create: 'never', join: started.value.ensemble, known: true })
  expect(next.started).toMatchObject({ ok: true, value: { replica: started.value.replica } })
  await next.service.close()
  hangUp()
  next.hangUp()
})

it('the next worker of the page does not start an empty replica if the browser has deleted the data', async () => {
  const here = browser()
  const { service, started, ended, closeDatabases, hangUp } = await worker(here, first)
  if (!started.ok) throw new Error(started.error.message)
  closeDatabases()
  await ended
  await service.close()
  for (const { name = '' } of await here.databases.databases()) here.databases.deleteDatabase(name)
  const next = await worker(here, { ...first, create: 'never', join: started.value.ensemble, known: true })
  expect(next.started).toMatchObject({ ok: false, error: { code: 'NoNode' } })
  expect(await storedReplicas('shop', started.value.ensemble, here.databases)).toEqual([] as ReplicaId[])
  hangUp()
  next.hangUp()
})
