import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import type { FileProgress } from '../../../src/files/api.ts'
import { FileQueueTabs, photo } from './file-queue-tabs.ts'

let tabs: FileQueueTabs
beforeEach(() => {
  tabs = new FileQueueTabs()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

test('a lost reply neither loses a task with a file nor its file', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.page()
  /** How many replies are still to be lost, of those to requests that name the file. */
  let left = 0
  tabs.fate = (frame) => {
    const isAdding = new TextDecoder('latin1').decode(frame).includes('me.jpg')
    return isAdding && left-- > 0 ? 'cut after' : 'passes'
  }
  const same = (value: unknown): unknown => {
    expect(left, 'the reply to `add` was lost').toBeLessThan(1)
    left = 1
    return value
  }
  await tabs.until(queue.worker({ same }))
  left = 1
  const task = await tabs.until(queue.add('same', photo()))
  expect(await tabs.until((await tabs.until(task.result())).text())).toBe('pixels')
  expect(left, 'the reply to the completion was lost').toBeLessThan(1)
  await tabs.pass(1000)
  expect(tabs.held).toBe(2)
  tabs.fate = () => 'passes'
})

test('a page that crashes after its files are stored, and before its task is written, leaves neither', async () => {
  const [here, other] = [await tabs.page(), await tabs.page()]
  other.tab.host.startMaintenance()
  const onProgress = ({ done, total }: FileProgress): void => {
    if (done === total) here.tab.freeze()
  }
  here.queue.add('look', [photo(), photo()], { id: 'a', onProgress }).catch(() => undefined)
  await tabs.pass(5000)
  expect(tabs.held).toBe(2)
  expect((await tabs.fileNodes(other)).filter((name) => name.endsWith('.new'))).toHaveLength(2)
  await tabs.pass(40_000)
  expect([tabs.held, await tabs.fileNodes(other)]).toEqual([0, []])
  expect(await tabs.codeOf(other.queue.handle('look', 'a').state())).toBe('NoNode')
})

test('a result whose run has lost the task leaves no file', async () => {
  await tabs.dispatch()
  const here = await tabs.page()
  const made: (() => void)[] = []
  const slow = async (): Promise<File> => {
    await new Promise<void>((resolve) => made.push(resolve))
    return photo()
  }
  await tabs.until(here.queue.worker({ slow }))
  const task = await tabs.until(here.queue.add('slow', 1))
  await tabs.pass(200)
  await tabs.until(task.cancel())
  made[0]?.()
  await tabs.pass(1000)
  expect(tabs.held).toBe(0)
  expect(await tabs.fileNodes(here)).toEqual([])
})

test('a task whose file is in no open browser waits, reports why, and does not block its worker', async () => {
  await tabs.dispatch()
  const { here, adding, meet } = await tabs.apart()
  const ran: unknown[] = []
  await tabs.until(here.queue.worker({ look: (value: unknown) => void ran.push(value) }))
  const task = await tabs.until(adding.queue.add('look', { photo: photo() }, { timeout: 8000 }))
  const other = await tabs.until(adding.queue.add('look', 'other'))
  await tabs.until(other.result(), 20_000)
  const { state, reason, fails, crashes } = await tabs.until(task.report())
  expect({ state, fails, crashes }).toEqual({ state: 'delayed', fails: 0, crashes: 0 })
  expect(reason).toBe('no browser that has the file me.jpg can be reached: it is on device b2')
  await tabs.pass(60_000)
  expect(await tabs.until(task.report())).toMatchObject({ fails: 0, reason: expect.stringMatching(/me\.jpg|runs at/) })
  meet()
  await tabs.until(task.result(), 60_000)
  expect(ran).toEqual(['other', { photo: expect.any(File) }])
})

test('a file that arrives while the worker is offline starts the task, which does not revert to waiting', async () => {
  await tabs.dispatch()
  const { here, adding, meet } = await tabs.apart()
  let runs = 0
  const look = async (): Promise<void> => {
    runs++
    await new Promise<void>((resolve) => here.tab.clock.after(3000, resolve))
  }
  await tabs.until(here.queue.worker({ look }))
  const task = await tabs.until(adding.queue.add('look', { photo: photo() }))
  await tabs.pass(4000)
  tabs.fate = () => 'cut before'
  here.tab.cut()
  await tabs.pass(3500)
  meet()
  await tabs.pass(1500)
  expect(runs).toBe(1)
  tabs.fate = () => 'passes'
  await tabs.until(task.result(), 60_000)
  expect(runs).toBe(1)
})

test.each([
  ['had no room for its result', 'QuotaExceeded'],
  ['could not store its result', 'StorageFailed'],
] as const)('a task whose worker %s runs again, and that is no failure', async (_, code) => {
  await tabs.dispatch()
  const full = await tabs.page()
  const keep = full.tab.host.store.bind(full.tab.host)
  let refusals = 0
  full.tab.host.store = (...given) =>
    refusals++ === 0 ? Promise.reject(new KeeperError(code, '6 bytes are missing')) : keep(...given)
  let runs = 0
  const draw = (): File => {
    runs++
    return photo()
  }
  await tabs.until(full.queue.worker({ draw }))
  const task = await tabs.until(full.queue.add('draw', 1))
  await tabs.pass(500)
  const { fails, reason } = await tabs.until(task.report())
  expect([fails, reason]).toEqual([0, expect.stringContaining('6 bytes are missing')])
  expect(await tabs.until((await tabs.until(task.result(), 20_000)).text())).toBe('pixels')
  expect(runs).toBe(2)
})

test('waiting for a result whose file is in no open browser rejects with an explanatory error', async () => {
  await tabs.dispatch()
  const { here, adding, meet } = await tabs.apart()
  await tabs.until(adding.queue.worker({ same: (value: unknown) => value }))
  const { id } = await tabs.until(adding.queue.add('same', photo()))
  const task = here.queue.handle('same', id)
  expect(await tabs.errorOf(task.result({ timeout: 5000 }))).toMatchObject({
    code: 'Timeout',
    message: 'no browser that has the file me.jpg can be reached: it is on device b2',
  })
  const late = task.result({ timeout: 20_000 })
  await tabs.pass(4000)
  meet()
  expect(await tabs.until((await tabs.until(late)).text())).toBe('pixels')
})

test('a wait for the files of a task that is deleted meanwhile rejects', async () => {
  await tabs.dispatch()
  const { here, adding } = await tabs.apart()
  await tabs.until(adding.queue.worker({ same: (value: unknown) => value }))
  const { id } = await tabs.until(adding.queue.add('same', photo()))
  const result = tabs.codeOf(here.queue.handle('same', id).result())
  await tabs.until(adding.queue.configure({ keep: 0 }))
  expect(await result).toBe('NoNode')
})

test('a failed task that is retried still has its file', async () => {
  await tabs.dispatch()
  const { queue } = await tabs.page()
  let luck = false
  const work = (file: File): Promise<string> => {
    if (!luck) throw new Error('bad luck')
    return file.text()
  }
  await tabs.until(queue.worker({ work }))
  const task = await tabs.until(queue.add('work', photo()))
  expect(await tabs.codeOf(task.result())).toBe('TaskFailed')
  // In this time files that no task needs are deleted.
  await tabs.pass(45_000)
  luck = true
  expect(await tabs.until(queue.retryDeadLetters())).toBe(1)
  expect(await tabs.until(task.result())).toBe('pixels')
})

test('the files of an input are deleted when its task is done, those of the result with the task', async () => {
  await tabs.dispatch()
  const { queue, tab } = await tabs.page()
  await tabs.until(
    queue.worker({
      grow: async (file: File, context) => {
        context.log('its record is written again, and still has the input')
        await new Promise<void>((resolve) => tab.clock.after(30_000, resolve))
        return new Blob([await file.text(), ' and more'])
      },
    }),
  )
  const task = await tabs.until(queue.add('grow', photo()))
  await tabs.pass(25_000)
  expect(tabs.held).toBe(1)
  expect(await tabs.until((await tabs.until(task.result())).text())).toBe('pixels and more')
  await tabs.pass(25_000)
  expect([...tabs.browser.store.files.values()].map(({ bytes }) => bytes.length)).toEqual([15])
  await tabs.until(queue.configure({ keep: 0 }))
  await tabs.pass(45_000)
  expect(tabs.held).toBe(0)
})

test('a batch returns files with its results, and fetches none to report progress', async () => {
  await tabs.dispatch()
  const { queue, tab } = await tabs.page()
  await tabs.until((await tabs.page()).queue.worker({ same: (value: unknown) => value }, { slots: 4 }))
  const items = ['a', 'b', 'c'].map((text) => ({ name: 'same', input: { file: photo(text) } }))
  const batch = await tabs.until(queue.addAll(items))
  const open = vi.spyOn(tab.host, 'open')
  const ended = async (): Promise<void> => {
    for await (const { open } of batch.events()) if (open === 0) break
  }
  await tabs.until(ended())
  expect(open).not.toHaveBeenCalled()
  const results = (await tabs.until(batch.result())) as readonly { readonly file: File }[]
  expect(await Promise.all(results.map(({ file }) => file.text()))).toEqual(['a', 'b', 'c'])
})
