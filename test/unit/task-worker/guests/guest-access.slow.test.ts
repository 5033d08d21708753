import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { FramePipe } from '../../../../src/base/frame-pipe.ts'
import { memoryPipe } from '../../../../src/client/memory-pipe.ts'
import { sleep } from '../../../../src/recipes/deadline.ts'
import { createLink, type GuestLink, listLinks, revokeLink } from '../../../../src/task-model/guest-links.ts'
import type { GuestNetwork, GuestTerms, ServeGuestsOptions } from '../../../../src/task-model/guest-types.ts'
import type { AnyTasks, TaskContext } from '../../../../src/task-model/task-types.ts'
import { GuestRunner } from '../../../../src/task-worker/guests/guest-runner.ts'
import { PageExecutor } from '../../../../src/task-worker/runners/page-executor.ts'
import { TaskQueue } from '../../../../src/tasks/task-queue.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { FileQueueTabs } from '../../tasks/file-queue-tabs.ts'

const HOUR = 3_600_000
const never = (): Promise<never> => new Promise(() => undefined)

let tabs: FileQueueTabs
let warn: ReturnType<typeof captureWarnings>
beforeEach(() => {
  warn = captureWarnings()
})
afterEach(() => tabs.close().then(() => void vi.restoreAllMocks()))

/** An owner's page, and two pages that serve the queue's guests over pipes in memory. */
async function stage(options: ServeGuestsOptions = {}) {
  tabs = new FileQueueTabs(3)
  tabs.isInLeadersProcess = true
  await tabs.dispatch()
  /** `slept` advances the wall clock without the timers, as the sleep of a device does. */
  const time = { slept: 0 }
  const secret = new AbortController()
  const page = async () => {
    const tab = await tabs.browser.tab()
    const listeners = new Map<string, (pipe: FramePipe) => void>()
    const listen: GuestNetwork['listen'] = ({ id }, accept) => void listeners.set(id, accept)
    const guestNetwork = async () => ({ ensemble: 'e', listen, secretChanged: secret.signal })
    const context = { ...tab, files: tab.host, wallTime: () => tab.wallTime() + time.slept, guestNetwork }
    return { context, listeners, queue: new TaskQueue<AnyTasks>(context, 'q') }
  }
  const { context: owner, queue } = await page()
  const serving = [await page(), await page()]
  for (const one of serving) await tabs.until(one.queue.serveGuests({ check: () => true, ...options }))
  const invite = async (terms: Partial<GuestTerms> = {}): Promise<GuestLink> => {
    const link = await tabs.until(createLink(owner, { queue: 'q', tasks: ['run'], ...terms }, 'e'))
    await tabs.pass(50)
    return link
  }
  const guest = (link: GuestLink, run: (input: number, context: TaskContext) => unknown, slots = 1, at = 0) => {
    const [pipe, far] = memoryPipe()
    const frames: Uint8Array[] = []
    const send = far.send.bind(far)
    far.send = (frame) => {
      frames.push(frame)
      send(frame)
    }
    const received = (): string => Buffer.concat(frames).toString()
    serving[at]?.listeners.get(link.id)?.(far)
    const { clock } = owner
    const parts = { clock, executor: new PageExecutor({ run }, clock), slots, nextTurn: queueMicrotask }
    const runner = new GuestRunner(pipe, { ...parts, welcomed: () => undefined })
    /** Holds back all that the guest sends, until the returned function is called. */
    const mute = (): (() => void) => {
      const send = vi.spyOn(pipe, 'send').mockImplementation(() => undefined)
      return () => {
        const held = [...send.mock.calls]
        send.mockRestore()
        for (const [frame] of held) pipe.send(frame)
      }
    }
    return { runner, mute, received, crash: () => pipe.close() }
  }
  return { owner, queue, serving, time, secret, invite, guest }
}

const ACTIONS = ['create', 'revoke', 'sleep', 'join', 'suspend', 'deafen', 'cut', 'resume', 'wait'] as const

test('no guest receives an input that was added after its link had ended', { tags: 'full' }, async () => {
  const step = fc.tuple(fc.constantFrom(...ACTIONS), fc.nat(5), fc.constantFrom('task', 'job', 'nothing'))
  let received = 0
  const property = fc.property(fc.array(step, { minLength: 6, maxLength: 14 }), async (steps) => {
    const { owner, queue, serving, time, invite, guest } = await stage()
    const links: GuestLink[] = []
    const revoked = new Set<GuestLink>()
    /** An input is an index into this list of the links that were over when it was added. */
    const endedBefore: GuestLink[][] = []
    const leaks: number[] = []
    const join = (link: GuestLink, at: number): void => {
      const run = (input: number): void => {
        received++
        if (endedBefore[input]?.includes(link)) leaks.push(input)
      }
      guest(link, run, 2, at % 2)
    }
    const create = async (n: number): Promise<void> => {
      const link = await invite([{}, { expires: HOUR }, { expires: 1000 }][n % 3])
      links.push(link)
      join(link, n)
    }
    await create(0)
    await create(1)
    for (const [action, n, adds] of steps) {
      const link = links[n % links.length] as GuestLink
      const page = serving[n % 2]?.context
      await {
        create: () => create(n),
        revoke: () => tabs.until(revokeLink(owner.client, link.id)).then(() => revoked.add(link)),
        sleep: () => Object.assign(time, { slept: time.slept + HOUR }),
        join: () => join(link, n >> 1),
        suspend: () => page?.freeze(),
        deafen: () => page?.deafen(500),
        cut: () => page?.cut(),
        resume: () => page?.thaw(),
        wait: () => tabs.pass(200 * n),
      }[action]()
      const ended = links.filter((one) => revoked.has(one) || (one.until !== null && one.until <= owner.wallTime()))
      const input = endedBefore.push(ended) - 1
      if (adds === 'task') await tabs.until(queue.add('run', input))
      if (adds === 'job') await tabs.until(queue.map('run', Array(4).fill(input)))
      const listed = (await tabs.until(listLinks(owner, 'e'))).map(({ id }) => id)
      expect(ended.filter(({ id }) => listed.includes(id))).toEqual([])
    }
    for (const { context } of serving) context.thaw()
    await tabs.pass(1000)
    await tabs.close()
    expect(leaks).toEqual([])
  })
  await fc.assert(property, { numRuns: 60, seed: 1, endOnFailure: true })
  expect(received).toBeGreaterThan(300)
})

test('an idle guest is told when its link has expired during sleep, or the secret was changed', async () => {
  const { time, secret, invite, guest } = await stage()
  const expiring = guest(await invite({ expires: HOUR }), never).runner
  const lasting = guest(await invite(), never).runner
  time.slept = HOUR
  expect(await tabs.until(expiring.ended)).toMatchObject({ ends: 'expired' })
  secret.abort()
  expect(await tabs.until(lasting.ended)).toMatchObject({ ends: 'revoked', reason: expect.stringContaining('secret') })
})

test.each([true, false])('deleting a queue ends only its own links (it has a task: %s)', async (hasTask) => {
  const { owner, queue, invite, guest } = await stage()
  const link = await invite()
  await invite({ queue: 'other', name: 'Ann' })
  if (hasTask) await tabs.until(queue.add('run', 1))
  expect(await tabs.until(queue.delete())).toBe(hasTask)
  expect(await tabs.until(listLinks(owner, 'e'))).toMatchObject([{ queue: 'other', name: 'Ann' }])
  expect(await tabs.until(guest(link, never).runner.ended)).toMatchObject({ ends: 'revoked' })
})

test('the owner sees the error of `check`, and the guest does not', async () => {
  const { queue, invite, guest } = await stage({ check: () => Promise.reject(new Error('expected 12345')) })
  const { received } = guest(await invite({ name: 'Ann' }), () => 3)
  const task = await tabs.until(queue.add('run', 9))
  await tabs.pass(1500)
  expect((await tabs.until(task.report())).reason).toContain('12345')
  expect(received()).toContain('"run"')
  expect(received()).not.toContain('12345')
  expect(warn).toHaveBeenCalledWith(expect.stringMatching(/Ann.*expected 12345/))
})

test.each(['member', 'other guest', 'silent guest'])(
  "a silent guest's task gets one extra run, and the first result counts: that of the %s",
  async (winner) => {
    const { owner, queue, invite, guest } = await stage()
    const link = await invite()
    const slow = guest(link, () => sleep(owner.clock, 12_000).then(() => 'silent guest'))
    const task = await tabs.until(queue.add('run', 1))
    await tabs.pass(500)
    const run = vi.fn(() => sleep(owner.clock, 10_000).then(() => winner.replace('silent guest', 'too late')))
    const helper = await tabs.page()
    for (const at of [0, 1])
      if (winner === 'other guest') guest(link, run, 2, at)
      else await tabs.until(helper.queue.worker({ run }, { slots: 2 }))
    // A guest that answers its pings is only slow.
    await tabs.pass(8000)
    expect(run).toHaveBeenCalledTimes(0)
    const unmute = slow.mute()
    await tabs.pass(5000)
    expect(run).toHaveBeenCalledTimes(1)
    if (winner === 'silent guest') unmute()
    expect(await tabs.until(task.result())).toBe(winner)
    expect(run).toHaveBeenCalledTimes(1)
    expect(await tabs.until(task.report())).toMatchObject({ fails: 0, crashes: 0 })
    expect((await tabs.until(queue.guests())).filter(({ ended }) => ended !== null)).toEqual([])
  },
)

test.each([
  ['silent', 'member'],
  ['silent', 'helper'],
  ['slow', 'member'],
  ['slow', 'helper'],
])('if the helper of a %s guest falls silent, a member runs the task too, and the %s can win', async (how, winner) => {
  const speculative = how === 'slow'
  const { owner, queue, invite, guest } = await stage({ speculative })
  const link = await invite()
  const first = guest(link, (n) => (n === 0 ? sleep(owner.clock, 100) : never()))
  // Speculation needs a known pace.
  await tabs.until(queue.add('run', 0).then((task) => task.result()))
  const task = await tabs.until(queue.add('run', 1))
  await tabs.pass(500)
  if (how === 'silent') first.mute()
  const help = vi.fn(() => sleep(owner.clock, 8000).then(() => 'helper'))
  const helper = guest(link, help)
  await tabs.pass(5000)
  expect(help).toHaveBeenCalledTimes(1)
  const run = vi.fn(() => sleep(owner.clock, 10_000).then(() => 'member'))
  await tabs.until(queue.worker({ run }, { speculative }))
  const unmute = helper.mute()
  await tabs.pass(2000)
  expect(run).toHaveBeenCalledTimes(0)
  await tabs.pass(3000)
  expect(run).toHaveBeenCalledTimes(1)
  // A handler that blocks its page also makes a guest silent, so the helper's run must continue.
  if (winner === 'helper') unmute()
  expect(await tabs.until(task.result())).toBe(winner)
  expect(await tabs.until(task.report())).toMatchObject({ fails: 0, crashes: 0 })
})

test("a silent guest's batches wait for an idle slot, and the guest works again when it answers", async () => {
  const { owner, queue, invite, guest } = await stage()
  let unmute = (): void => undefined
  const silent = guest(await invite(), (n) => {
    if (n === 100) unmute = silent.mute()
    return n
  })
  const inputs = [...Array(200).keys()]
  const job = await tabs.until(queue.map('run', inputs))
  await tabs.pass(6000)
  const worker = await tabs.until(queue.worker({ run: (n) => sleep(owner.clock, 1).then(() => n) }))
  expect(await tabs.until(job.result())).toEqual(inputs)
  await tabs.until(worker.close())
  unmute()
  expect(await tabs.until(queue.add('run', 7).then((task) => task.result()))).toBe(7)
})

test.each(['tasks', 'the items of a job'])(
  'among %s, only the input that crashes guests is kept from them',
  async (kind) => {
    const { owner, queue, invite, guest } = await stage()
    const link = await invite()
    const isJob = kind.endsWith('job')
    const inputs = [...Array(isJob ? 200 : 6).keys()]
    const fatal = inputs.length / 2
    const all = await tabs.until<{ result(): Promise<unknown> }>(
      isJob ? queue.map('run', inputs) : queue.addAll(inputs.map((input) => ({ name: 'run', input }))),
    )
    let crashes = 0
    for (let before = -1; before < crashes && crashes < 10; await tabs.pass(3000)) {
      before = crashes
      const run = async (n: number): Promise<number> => {
        if (n !== fatal) return isJob ? n : sleep(owner.clock, 200).then(() => n)
        crashes++
        volunteer.crash()
        return never()
      }
      const volunteer = guest(link, run, 8)
    }
    // The first loss of a batch only splits it.
    expect(crashes).toBe(isJob ? 4 : 3)
    const reasons = async (): Promise<string[]> => {
      const found: string[] = []
      for await (const { state, reason } of queue.tasks()) if (state === 'waiting') found.push(reason)
      return found
    }
    expect(await tabs.until(reasons())).toEqual([expect.stringContaining('kept from guests')])
    await tabs.until(queue.worker({ run: (n) => n }))
    expect(await tabs.until(all.result())).toEqual(inputs)
  },
)

test.each([
  ['leave on purpose', {}, {}, 5],
  ["are silent until the link's timeout", { timeout: 5000 }, {}, 3],
  ["are silent until the task's timeout", {}, { timeout: 5000 }, 3],
])('a task whose guests %s is offered to the right number of them', async (how, terms, options, runs) => {
  const { queue, invite, guest } = await stage()
  const link = await invite(terms)
  await tabs.until(queue.add('run', 1, options))
  const run = vi.fn(never)
  for (let n = 0; n < 5; n++) {
    const { runner, mute } = guest(link, run)
    await tabs.pass(500)
    if (how.startsWith('leave')) runner.close({ reason: 'closed' })
    else mute()
    await tabs.pass(7000)
  }
  expect(run).toHaveBeenCalledTimes(runs)
})
