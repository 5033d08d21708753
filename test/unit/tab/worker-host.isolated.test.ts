import { expose } from 'comlink'
import { expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { answering } from '../../../src/replica/service/reply.ts'
import { WorkerHost } from '../../../src/tab/worker-host.ts'
import { stillHeld } from '../replica/garbage.ts'

test('a page that aborts before its worker is created does not wait for the worker', async () => {
  const ended: string[] = []
  const silent = Object.assign(new EventTarget(), {
    postMessage: () => undefined,
    terminate: () => void ended.push('terminated'),
  })
  const options = { ensemble: 'e', create: 'auto', voters: 3 } as const
  const starting = WorkerHost.start(
    () => silent as unknown as Worker,
    options,
    AbortSignal.abort(),
    () => undefined,
  )
  await expect(starting).rejects.toMatchObject({ code: 'Aborted' })
  expect(ended).toEqual(['terminated'])
})

test('a page learns how much of its data was read while its worker starts', async () => {
  const worker = Object.assign(new EventTarget(), { postMessage: () => undefined, terminate: () => undefined })
  const read: [number, boolean][] = []
  const abort = new AbortController()
  const starting = WorkerHost.start(
    () => worker as unknown as Worker,
    { ensemble: 'e', create: 'auto', voters: 3 },
    abort.signal,
    () => undefined,
    (...progress) => void read.push(progress),
  )
  for (const bytesRead of [10, 20]) worker.dispatchEvent(new MessageEvent('message', { data: { bytesRead } }))
  expect(read).toEqual([
    [10, false],
    [20, false],
  ])
  abort.abort()
  await expect(starting).rejects.toMatchObject({ code: 'Aborted' })
})

test('a call transfers its ports, and rejects with the error of the worker or when the worker dies', async () => {
  const { port1, port2 } = new MessageChannel()
  const service = {
    hello: async () => undefined,
    start: async () => ({ replica: 1 }),
    connectClient: async (port: MessagePort, from: string) => port.postMessage(`served as ${from}`),
    addLink: async (_peer: number, _attempt: number, { bulk }: { bulk: MessagePort }) => bulk.postMessage('linked'),
    reconfig: () => Promise.reject(new KeeperError('NewConfigNoQuorum', 'they are away', { path: 'voters' })),
    inspect: () => new Promise(() => undefined),
  }
  expose(answering(service), port2)
  const worker = Object.assign(port1, { terminate: () => port1.close() }) as unknown as Worker
  const [host, started] = await WorkerHost.start(
    () => worker,
    { ensemble: 'e', create: 'auto', voters: 3 },
    undefined,
    () => undefined,
  )
  expect(started).toEqual({ replica: 1 })
  const said = (port: MessagePort) => new Promise((resolve) => (port.onmessage = ({ data }) => resolve(data)))
  const [client, control, bulk] = [new MessageChannel(), new MessageChannel(), new MessageChannel()]
  void host.replica.connectClient(client.port2, 'page')
  void host.replica.addLink(2 as never, 7, { control: control.port2, bulk: bulk.port2 })
  expect(await Promise.all([said(client.port1), said(bulk.port1)])).toEqual(['served as page', 'linked'])
  await expect(host.replica.reconfig([])).rejects.toMatchObject({ code: 'NewConfigNoQuorum', path: 'voters' })
  const unanswered = host.replica.inspect()
  host.vanished()
  await expect(unanswered).rejects.toMatchObject({ code: 'WorkerFailed' })
  for (const { port1 } of [client, control, bulk]) port1.close()
})

test('a page does not retain the responses of its worker in memory', async () => {
  const { port1, port2 } = new MessageChannel()
  expose(answering({ hello: async () => undefined, start: async () => ({}), inspect: async () => ({}) }), port2)
  const worker = Object.assign(port1, { terminate: () => port1.close() }) as unknown as Worker
  const [host] = await WorkerHost.start(
    () => worker,
    { ensemble: 'e', create: 'auto', voters: 3 },
    undefined,
    () => undefined,
  )
  const answers: WeakRef<object>[] = []
  for (let i = 0; i < 40; i++) answers.push(new WeakRef(await host.replica.inspect()))
  expect(await stillHeld(answers)).toBeLessThan(3)
  host.terminate()
})

test('a host is collected once its worker is terminated, also with a call that has no answer', async () => {
  const startAndEnd = async (): Promise<WeakRef<object>> => {
    const { port1, port2 } = new MessageChannel()
    const inspect = () => new Promise(() => undefined)
    expose(answering({ hello: async () => undefined, start: async () => ({}), inspect }), port2)
    const worker = Object.assign(port1, { terminate: () => port1.close() }) as unknown as Worker
    const [host] = await WorkerHost.start(
      () => worker,
      { ensemble: 'e', create: 'auto', voters: 3 },
      undefined,
      () => undefined,
    )
    const unanswered = host.replica.inspect()
    host.terminate()
    for (const call of [unanswered, host.replica.inspect()]) expect(await call.catch(({ code }) => code)).toBe('Closed')
    return new WeakRef(host)
  }
  const hosts: WeakRef<object>[] = []
  for (let i = 0; i < 20; i++) hosts.push(await startAndEnd())
  expect(await stillHeld(hosts)).toBeLessThan(3)
})
