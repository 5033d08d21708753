import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { VERSION } from '../../../../src/base/build.ts'
import { utf8 } from '../../../../src/base/bytes.ts'
import type { FramePipe } from '../../../../src/base/frame-pipe.ts'
import { memoryPipe } from '../../../../src/client/memory-pipe.ts'
import { createLink, guestsPath, LINK } from '../../../../src/task-model/guest-links.ts'
import type { GuestNetwork, GuestTerms } from '../../../../src/task-model/guest-types.ts'
import { NonRetryable } from '../../../../src/task-model/task-error.ts'
import type { AnyTasks, Handler } from '../../../../src/task-model/task-types.ts'
import { packResults } from '../../../../src/task-model/values/guest-result.ts'
import { type FromGuest, GuestChannel, type ToGuest } from '../../../../src/task-worker/guests/guest-channel.ts'
import { GuestRunner } from '../../../../src/task-worker/guests/guest-runner.ts'
import { packInput } from '../../../../src/task-worker/guests/guest-values.ts'
import { PageExecutor } from '../../../../src/task-worker/runners/page-executor.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
beforeEach(async () => {
  tabs = new FileQueueTabs(3)
  await tabs.dispatch()
})
afterEach(() => tabs.close())

// biome-ignore lint/suspicious/noExplicitAny: each test has its own inputs
type Handlers = Record<string, Handler<any, unknown>>
type Run = Extract<ToGuest, { readonly kind: 'run' }>

/** A page that serves one link. Guests reach it over pipes in memory. */
async function serve(terms: Partial<GuestTerms> = {}, options: Parameters<TaskQueue<AnyTasks>['serveGuests']>[0] = {}) {
  const tab = await tabs.browser.tab()
  const listeners = new Map<string, Parameters<GuestNetwork['listen']>[1]>()
  const network: GuestNetwork = { ensemble: 'e', listen: ({ id }, accept) => void listeners.set(id, accept) }
  const context = { ...tab, files: tab.host, guestNetwork: async () => network }
  const queue = new TaskQueue<AnyTasks>(context, 'q')
  const link = await tabs.until(createLink(context, { queue: 'q', tasks: ['double'], ...terms }, 'e'))
  await tabs.until(queue.serveGuests({ check: () => true, ...options }))
  const connect = (returned?: Promise<void>): FramePipe => {
    const [near, far] = memoryPipe()
    listeners.get(link.id)?.(far, returned)
    return near
  }
  const guest = (handlers: Handlers, slots = 1): GuestRunner =>
    new GuestRunner(connect(), {
      ...{ clock: tab.clock, executor: new PageExecutor(handlers, tab.clock), slots, nextTurn: queueMicrotask },
      ...{ welcomed: () => undefined },
    })
  /** A guest that offers a slot, and does anything with its first task. Resolves with the goodbye. */
  const rogue = (
    act: (run: Run, channel: GuestChannel<ToGuest, FromGuest>, pipe: FramePipe) => void,
    returned?: Promise<void>,
  ): Promise<string> =>
    new Promise((resolve) => {
      const pipe = connect(returned)
      const channel: GuestChannel<ToGuest, FromGuest> = new GuestChannel<ToGuest, FromGuest>(pipe, tab.clock, {
        announced: () => undefined,
        received: (message) =>
          message.kind === 'run' ? act(message, channel, pipe) : message.kind === 'bye' && resolve(message.reason),
        closed: resolve,
      })
      channel.send({ kind: 'hello', names: ['double'], slots: 1, version: VERSION })
    })
  return { tab, queue, link, connect, guest, rogue }
}

const double = (n: number): number => 2 * n
const isDouble = ({ input, result }: { input: number; result: unknown }): boolean => result === 2 * input
const never = (): Promise<never> => new Promise(() => undefined)
const done = (tag: number): FromGuest => ({ kind: 'done', tag, busy: 1, held: 1 })

function packet(kind: number, content: Uint8Array): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array([0, 0, 0, 0, kind, ...content])
  new DataView(bytes.buffer).setUint32(0, 1 + content.length)
  return bytes
}
const head = (value: unknown): Uint8Array<ArrayBuffer> => packet(0, utf8(JSON.stringify(value)))

test('beside guests that misbehave in every way, each task gets the right result, and nothing else changes', async () => {
  const { tab, queue, guest, rogue } = await serve({ timeout: 3000 }, { check: isDouble })
  const other = await tabs.until(queue.add('private', 'not for guests'))
  const changes: string[] = []
  const watch = await tabs.until(tab.client.watch('/', { recursive: true }))
  void (async () => {
    for await (const event of watch) if ('path' in event) changes.push(event.path)
  })().catch(() => undefined)
  const seen: unknown[] = []
  const throws = () => Promise.reject(new NonRetryable('no'))
  for (const handler of [() => 666, throws, never]) guest({ double: handler, private: (input) => seen.push(input) })
  void rogue(({ tag }, channel) =>
    channel.send(done(tag), { text: `[{"value":${'['.repeat(99)}${']'.repeat(99)}}]`, parts: [] }),
  )
  const goodbyes = [
    rogue(({ tag }, channel) => channel.send(done(tag + 1), packResults([0]))),
    rogue(({ tag }, channel) => channel.send(done(tag), packResults([0, 0]))),
    rogue(({ tag }, _, pipe) => pipe.send(head({ message: done(tag), text: 2 ** 21, parts: [] }))),
    rogue(({ tag }, _, pipe) =>
      pipe.send(head({ message: done(tag), text: '', parts: [{ as: 'Blob', size: 2 ** 30 }] })),
    ),
    rogue((_, __, pipe) => pipe.send(packet(1, new Uint8Array(1000)))),
    rogue((_, channel) => {
      for (let i = 0; i < 10_000; i++) channel.send({ kind: 'hello', names: ['double'], slots: 16, version: VERSION })
    }),
  ]
  await tabs.pass(500)
  const options = { timeout: 2000, retry: 0 }
  const inputs = Array.from({ length: 40 }, (_, i) => i + 1)
  const batch = await tabs.until(queue.addAll(inputs.map((input) => ({ name: 'double', input, options }))))
  await tabs.pass(500)
  guest({ double }, 2)

  expect(await tabs.until(batch.result())).toEqual(inputs.map(double))
  expect(await tabs.until(Promise.all(goodbyes))).toEqual(
    ['not asked', 'wrong number', 'limits', 'limits', 'not announced', 'not asked'].map((why) =>
      expect.stringContaining(why),
    ),
  )
  expect(seen).toEqual([])
  expect(changes.filter((path) => path.includes(other.id) || !/^\/tk\/(guests|\w+)\/q(\/|$)/.test(path))).toEqual([])
  await tabs.pass(4000)
  const guests = await tabs.until(queue.guests())
  expect(guests.map(({ done }) => done).filter(Boolean)).toEqual([40])
  expect(guests.slice(0, 4).map(({ refused, ended }) => [refused > 0, ended])).toEqual([
    [true, null],
    [false, null],
    [false, null],
    [true, null],
  ])
})

test('random and mutated messages never complete a task, and never make the member keep their bytes', async () => {
  const { tab, queue, guest, rogue } = await serve({ timeout: 1000, slots: 1024 }, { check: isDouble })
  const junk = [null, -1, 1.5, 2 ** 53, '', 'x', [], [null], {}, { size: -1 }, [{ size: 1, as: 'Function' }], true]
  const some = () => junk[Math.floor(tabs.draw() * junk.length)]
  const task = await tabs.until(queue.add('double', 21, { retry: 0, maxCrashes: 1 }))
  for (let round = 0; round < 150; round++) {
    const goodbye = rogue(({ tag }, _, pipe) => {
      const bytes = new Uint8Array(1 + Math.floor(tabs.draw() * 200))
      tabs.random(bytes)
      const or = (right: unknown): unknown => (tabs.draw() < 0.3 ? some() : right)
      const message = or({ kind: or('done'), tag: or(tag), busy: some(), held: some() })
      const mutated = head(or({ message, text: or(JSON.stringify(or([or({ value: some() })]))), parts: or([]) }))
      pipe.send(round % 3 === 0 ? packet(round % 5, bytes) : mutated)
      // A message that is only wrong leaves the guest connected, so this packet ends the round.
      tab.clock.after(100, () => pipe.send(packet(9, bytes)))
    })
    expect(await tabs.until(goodbye)).toMatch(/^it has/)
  }
  guest({ double })
  expect(await tabs.until(task.result())).toBe(42)
  await tabs.pass(2000)
  expect((await tabs.until(queue.guests())).length).toBe(21)
})

test('a job sends its `shared` once, and completes although a guest fails on one item', async () => {
  const { queue, guest } = await serve({}, { check: ({ input, result, shared }) => result === input * shared.factor })
  const objects = new Set<unknown>()
  const times: Handlers[string] = (n, { shared }) => objects.add(shared) && n * (shared as { factor: number }).factor
  guest({ double: (n, context) => (n === 150 ? Promise.reject(new Error('not this one')) : times(n, context)) })
  const inputs = Array.from({ length: 300 }, (_, i) => i)
  const job = await tabs.until(queue.map('double', inputs, { shared: { factor: 3 } }))
  await tabs.pass(3000)
  guest({ double: times })
  expect(await tabs.until(job.result())).toEqual(inputs.map((n) => 3 * n))
  expect(objects.size).toBe(2)
})

test('files and long texts travel both ways', async () => {
  const { queue, guest } = await serve()
  const text = 'ü'.repeat(300_000)
  guest({ double: async ({ file, text }) => ({ text, file: new File([file, file], file.name, { type: file.type }) }) })
  const task = await tabs.until(queue.add('double', { file: photo('ab'.repeat(200_000)), text }))
  const result = (await tabs.until(task.result(), 600_000)) as { file: File; text: string }
  expect(result.text).toBe(text)
  expect(result.file).toMatchObject({ name: 'me.jpg', type: 'image/jpeg', size: 800_000 })
  expect(await result.file.text()).toBe('ab'.repeat(400_000))
})

test("a link's slots bound all of its guests, and its labels count for `requires`", async () => {
  const { queue, guest } = await serve({ slots: 3, labels: { team: 'red' } })
  let running = 0
  const hold = (): Promise<never> => {
    running += 1
    return never()
  }
  const guests = [2, 2, 2].map((slots) => guest({ double: hold }, slots))
  const add = (team: string) =>
    tabs.until(queue.addAll(Array(9).fill({ name: 'double', input: 1, options: { requires: { team } } })))
  await add('blue')
  await tabs.pass(1000)
  expect(running).toBe(0)
  await add('red')
  await tabs.pass(1000)
  expect(running).toBe(3)
  expect(await guests[2]?.ended).toMatchObject({ reason: 'all slots of its link are taken' })
})

test.each(['revoked', 'expired'])(
  'a link that is %s ends its guest, whose task goes to another worker',
  async (how) => {
    const { tab, queue, link, guest } = await serve({ expires: how === 'expired' ? 5000 : 1e12 })
    const { ended } = guest({ double: never })
    const task = await tabs.until(queue.add('double', 4, { retry: 0 }))
    await tabs.pass(1000)
    await tabs.until(queue.worker({ double }))
    if (how === 'revoked') await tabs.until(tab.client.delete(`${guestsPath('q')}/${LINK}${link.id}`))
    expect(await tabs.until(ended)).toMatchObject({ ends: how })
    expect(await tabs.until(task.result())).toBe(8)
  },
)

test.each([
  ['return', 'a guest'],
  ['stay away', 'the member'],
])('after three guests whose connections close, and whose pages %s, %s runs the task', async (pages, runner) => {
  const { tab, queue, guest, rogue } = await serve()
  const task = await tabs.until(queue.add('double', 4, { retry: 0, timeout: 2000 }))
  for (let cut = 0; cut < 3; cut++) {
    const returned = pages === 'return' ? new Promise<void>((resolve) => void tab.clock.after(3000, resolve)) : never()
    void rogue((_, __, pipe) => pipe.close(), returned)
    await tabs.pass(10_000)
  }
  guest({ double: () => 'a guest' })
  await tabs.pass(2000)
  await tabs.until(queue.worker({ double: () => 'the member' }))
  expect(await tabs.until(task.result())).toBe(runner)
})

test.each([
  [VERSION + 1, 'it runs a newer version'],
  [VERSION - 1, 'it runs an older version'],
  [undefined, 'it runs an older version'],
])('a guest of the version %s is refused, gets no task and takes no slot', async (version, why) => {
  const { tab, queue, connect, guest } = await serve({ slots: 1 })
  const task = await tabs.until(queue.add('double', 21, { retry: 0, maxCrashes: 0 }))
  const received: ToGuest[] = []
  new GuestChannel<ToGuest, FromGuest>(connect(), tab.clock, {
    announced: () => undefined,
    received: (message) => void received.push(message),
    closed: () => undefined,
  }).send({ kind: 'hello', names: ['double'], slots: 1, version } as FromGuest)
  await tabs.pass(100)
  guest({ double })
  expect(await tabs.until(task.result())).toBe(42)
  expect(received).toEqual([{ kind: 'bye', version: VERSION, reason: expect.stringContaining(why) }])
})

test.each([
  ['bye', VERSION + 1, 'UpdateNeeded', 'this guest'],
  ['bye', VERSION - 1, 'Incompatible', 'the serving page'],
  ['welcome', undefined, 'Incompatible', 'the serving page'],
])('a guest that gets a %s of the version %s leaves with %s, and runs nothing', async (kind, version, code, older) => {
  const { clock } = await tabs.browser.tab()
  const [near, far] = memoryPipe()
  const received: string[] = []
  const member = new GuestChannel<FromGuest, ToGuest>(far, clock, {
    announced: () => undefined,
    received: (message) => void received.push(message.kind),
    closed: () => undefined,
  })
  const work = vi.fn()
  const welcomed = vi.fn()
  const executor = new PageExecutor({ work }, clock)
  const { ended } = new GuestRunner(near, { clock, executor, slots: 1, nextTurn: queueMicrotask, welcomed })
  member.send({ kind, version, reason: 'another version', slots: 1, bytesMax: 1000 } as ToGuest)
  member.send({ kind: 'run', tag: 1, name: 'work', id: 'a', attempt: 0, round: 0 }, packInput([1]))
  const message = expect.stringContaining(`Reload or update ${older}:`)
  expect((await tabs.until(ended)).error).toMatchObject({ code, message })
  await tabs.pass(100)
  expect(received).toEqual(['hello', 'bye'])
  expect(welcomed).not.toHaveBeenCalled()
  expect(work).not.toHaveBeenCalled()
})
