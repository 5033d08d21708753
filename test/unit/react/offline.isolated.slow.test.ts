// @module-tag full
import { act } from 'react'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import {
  useChildren,
  useJob,
  useLeadership,
  useLock,
  useMembers,
  useMembership,
  useTask,
  useTasks,
  useValue,
  useValues,
  useWorker,
} from '../../../src/react/index.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { OfflineDevice, SESSION_TIMEOUT } from '../keeper/offline-device.ts'
import { Stage } from './stage.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
afterEach(() => void vi.useRealTimers())

/** Advances the ensemble's clock and the hooks' own timers, in steps between which React renders. */
async function pass(stage: Stage, ms = 1500): Promise<void> {
  for (let left = ms; left > 0; left -= 250) {
    await act(async () => void vi.advanceTimersByTime(250))
    await stage.pass(250)
  }
}

/** An ensemble in which each `write` adds to the data of every hook. */
async function setUp() {
  const stage = new Stage()
  const { tab } = await stage.tabs.dispatch()
  const writer = await stage.keeper()
  const work = writer.queue('work')
  await stage.until(work.worker({ echo: (input) => input }))
  let count = 0
  const write = async (): Promise<number> => {
    const n = ++count
    await writer.create(`/list/${100 + n}`, String(n), { parents: true })
    await writer.setData('/list', String(n))
    await writer.queue('outbox').add('send', null, { id: String(100 - n), group: 'shown', delay: (n % 2) * 1e9 })
    await writer.queue('outbox').add('send', null, { group: 'hidden' })
    if (n === 2) await (await work.map('echo', [1, 2, 3], { id: 'job' })).result()
    if (n === 3) await (await work.add('echo', 3, { id: 'task' })).result()
    return n
  }
  return { stage, writer, device: new OfflineDevice(stage.tabs.server, tab), write: () => stage.until(write()) }
}

function useEverything() {
  const [value, , status] = useValue('/list', 0)
  const children = useChildren('/list')
  const values = useValues('/list')
  const tasks = useTasks('outbox', { order: 'added', group: 'shown' })
  const job = useJob('work', 'job')
  const task = useTask<number>('work', 'task')
  return {
    data: {
      value,
      children: children.children.map((name) => Number(name) - 100),
      values: values.values.map((entry) => entry.value),
      tasks: tasks.tasks.map(({ id }) => 100 - Number(id)),
      results: job.results,
      done: job.progress?.done ?? 0,
      result: task.result ?? 0,
    },
    errors: [status, children, values, tasks, job].flatMap(({ error }) => error ?? []),
    isPending: [status, children, values, tasks, job, task].some(({ isPending }) => isPending),
  }
}

/** Returns what the hooks must show after this many writes. */
function after(writes: number): ReturnType<typeof useEverything> {
  const all = Array.from({ length: writes }, (_, at) => at + 1)
  const results = writes >= 2 ? [1, 2, 3] : []
  const data = {
    value: writes,
    children: all,
    values: all,
    tasks: all,
    results,
    done: results.length,
    result: writes >= 3 ? 3 : 0,
  }
  return { data, errors: [], isPending: false }
}

/** Mounts the hooks, and adds to `setbacks` whenever a render has less than the one before. */
function mount(stage: Stage, keeper: Keeper, setbacks: string[]) {
  const sizes = new Map<string, number>()
  return stage.show(keeper, () => {
    const shown = useEverything()
    for (const [name, value] of Object.entries(shown.data)) {
      const size = typeof value === 'number' ? value : value.length
      if (size < (sizes.get(name) ?? 0)) setbacks.push(name)
      sizes.set(name, size)
    }
    return shown
  })
}

const STEP = fc.record({
  kind: fc.constantFrom('write', 'write', 'disconnect', 'disconnect', 'reconnect', 'reload', 'remount', 'expire'),
  // Without a wait, the next step interrupts this one's consequences.
  waits: fc.boolean(),
})

test('after any steps, hooks show the local data offline, then what fresh ones would, and never go back', async () => {
  const property = fc.property(fc.array(STEP, { minLength: 6, maxLength: 16 }), async (steps) => {
    const { stage, writer, device, write } = await setUp()
    const setbacks: string[] = []
    let written = await write()
    let local = written
    let keeper = device.open()
    let page = await mount(stage, keeper, setbacks)
    for (const { kind, waits } of steps) {
      if (kind === 'write') written = await write()
      else if (kind === 'disconnect') await act(async () => device.disconnect())
      else if (kind === 'reconnect') device.reconnect()
      else if (kind === 'expire') await pass(stage, SESSION_TIMEOUT)
      else {
        await page.unmount()
        if (kind === 'reload') {
          await stage.until(keeper.close())
          keeper = device.open()
        }
        page = await mount(stage, keeper, setbacks)
      }
      if (device.isOnline) local = written
      if (!waits) continue
      await pass(stage)
      expect(page.now).toEqual(after(local))
    }
    device.reconnect()
    const fresh = await mount(stage, writer, setbacks)
    await pass(stage)
    expect([page.now, fresh.now, setbacks]).toEqual([after(written), after(written), []])
    await page.unmount()
    await fresh.unmount()
    await stage.close()
  })
  // The replica catches up after the session has expired, but the client does not get to connect.
  const briefly = (['disconnect', 'expire', 'expire', 'write', 'reconnect', 'disconnect'] as const).map((kind) => ({
    kind,
    waits: kind === 'disconnect',
  }))
  await fc.assert(property, { examples: [[briefly]], numRuns: cases({ ci: 20, nightly: 60 }) })
})

test('hooks go back to the data of the ensemble if the local data was set aside', async () => {
  const [lost, restored] = [await setUp(), await setUp()]
  for (let n = 0; n < 2; n++) await lost.write()
  await restored.write()
  const { stage, device } = restored
  device.disconnect(lost.stage.tabs.server.server)
  const page = await mount(stage, device.open(), [])
  await pass(stage)
  expect(page.now).toEqual(after(2))
  device.reconnect()
  await pass(stage)
  expect(page.now).toEqual(after(1))
  await page.unmount()
  await stage.close()
  await lost.stage.close()
})

test('changes of useValue roll back, and hooks that need a session wait for it', async () => {
  const { stage, device, write } = await setUp()
  await write()
  device.disconnect()
  const page = await stage.show(device.open(), () => ({
    value: useValue('/list', 0),
    held: [
      useLock('l').hold,
      useLeadership('e').leadership,
      useWorker('q', { run: () => 0 }).worker,
      useMembership('g', 1).id,
      useMembers('g').members[0],
    ].map(Boolean),
  }))
  for (const value of [7, 8]) await act(async () => page.now.value[1](value))
  await pass(stage, SESSION_TIMEOUT + 500)
  expect(page.now.value).toMatchObject([1, expect.anything(), { isSaving: false, error: { code: 'SessionExpired' } }])
  await pass(stage, 2 * SESSION_TIMEOUT)
  device.reconnect()
  await pass(stage)
  expect([page.now.value[0], page.now.held]).toEqual([1, [true, true, true, true, true]])
  await page.unmount()
  await stage.close()
})
