// @module-tag full
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Keeper, KeeperEvents, ReplicaId } from '../../../src/index.ts'
import { type Inspector, type InspectorOptions, showInspector } from '../../../src/inspector/index.ts'
import { TestEnsemble } from '../../../src/testing/index.ts'
import { fire, scrollIntoView } from './document.ts'

let ensemble: TestEnsemble
let keeper: Keeper
let element: HTMLElement
let inspector: Inspector | null = null

beforeEach(async () => {
  ensemble = new TestEnsemble()
  keeper = await ensemble.open()
  element = document.createElement('main')
  document.body.append(element)
})

afterEach(async () => {
  inspector?.close()
  inspector = null
  element.remove()
  await ensemble.close()
})

async function show(options?: InspectorOptions): Promise<ShadowRoot> {
  inspector = showInspector(element, keeper, options)
  await vi.waitFor(() => expect(element.firstElementChild?.shadowRoot?.querySelector('header')).toBeTruthy(), 10_000)
  return element.firstElementChild?.shadowRoot as ShadowRoot
}

const find = <T extends HTMLElement>(root: ParentNode, selector: string, text = ''): Promise<T> =>
  vi.waitFor(
    () => {
      const found = [...root.querySelectorAll<T>(selector)].find((one) => one.textContent?.includes(text))
      expect(found, `${selector} with ${text}`).toBeDefined()
      return found as T
    },
    { timeout: 60_000 },
  )

const labelsOf = (root: ShadowRoot) => [...root.querySelectorAll('.tasks .line code')].map((id) => id.textContent)

test('a failed task shows why, and runs again when its button is pressed', async () => {
  const queue = keeper.queue('photos')
  let isBroken = true
  await queue.worker({
    resize: (name: string, { log }) => {
      log(`reads ${name}`)
      if (isBroken) throw new Error('<b>no</b> picture', { cause: new TypeError('wrong bytes') })
      return 'resized'
    },
  })
  const task = await queue.add('resize', 'a.jpg', { id: 'a' })
  await task.result().catch(() => undefined)

  const root = await show({ view: 'queues' })
  const row = await find(root, '.tasks > li', 'Error: <b>no</b> picture')
  expect(row.querySelector('.reason b')).toBeNull()
  row.querySelector<HTMLButtonElement>('.head')?.click()
  expect(row.textContent).toContain('TypeError: wrong bytes')
  expect(row.textContent).toContain('reads a.jpg')

  isBroken = false
  row.querySelector<HTMLButtonElement>('.act')?.click()
  // The row stays, with what has become of the task.
  await vi.waitFor(() => expect(row.dataset['state']).toBe('done'), { timeout: 60_000 })
  expect(await task.result()).toBe('resized')
  expect(row.isConnected).toBe(true)
})

test('a job shows its progress and can be cancelled, and a task shows its input', async () => {
  const job = await keeper.queue('photos').map('resize', ['<b>a.jpg</b>'], { id: 'holiday' })
  await job.added
  const root = await show({ view: 'queues' })
  const task = await find(root, '.tasks > li', 'no worker has a handler for resize')
  task.querySelector<HTMLButtonElement>('.head')?.click()
  expect((await find(task, 'pre', 'a.jpg')).textContent).toBe('"<b>a.jpg</b>"')
  const row = await find(root, '.jobs > li', '0 of 1 item done')
  row.querySelector<HTMLButtonElement>('.act')?.click()
  await find(root, '.jobs > li', '1 cancelled')
})

test('a finished job counts as its items, which are listed by their numbers and in order', async () => {
  const queue = keeper.queue('photos')
  const numbers = Array.from({ length: 12 }, (_, at) => at)
  await queue.worker({ double: (number: number) => 2 * number })
  await (await queue.map('double', numbers, { id: 'holiday', batches: false })).result()
  await vi.waitFor(async () => expect((await queue.stats()).done).toBe(12), 60_000)
  const root = await show({ view: 'queues' })
  await find(root, '.jobs > li', '12 of 12 items done')
  await find(root, '.tasks > li[data-state="done"]')
  expect(root.querySelector('.groups [data-state="done"]')?.textContent).toBe('done 12')
  expect(labelsOf(root)).toEqual(numbers.map((number) => `item ${number} of holiday`))
})

test('the rows of a sorted list stay in their places when the user expands one', async () => {
  const queue = keeper.queue('photos')
  for (const id of ['a', 'b', 'c', 'd']) await queue.add(id === 'c' ? 'b' : id, null, { id })
  const root = await show({ view: 'queues' })
  ;(await find(root, '.groups [data-state="done"]')).click()
  const finish = async (name: string, count: number): Promise<void> => {
    await queue.worker({ [name]: () => null })
    await vi.waitFor(() => expect(labelsOf(root)).toHaveLength(count), 60_000)
  }
  await finish('b', 2)
  await finish('a', 3)
  expect(labelsOf(root)).toEqual(['a', 'b', 'c'])
  root.querySelector<HTMLButtonElement>('.tasks .head')?.click()
  await finish('d', 4)
  expect(labelsOf(root)).toEqual(['a', 'b', 'c', 'd'])
})

test('a task that is listed before its job gets the name of its item later', async () => {
  const queue = keeper.queue('photos')
  await queue.add('resize', 'a.jpg', { id: 'a' })
  const root = await show({ view: 'queues' })
  await find(root, '.tasks > li[data-state="waiting"]')
  await (await queue.map('resize', ['b.jpg'], { id: 'holiday' })).added
  await find(root, '.jobs > li', '0 of 1 item done')
  await vi.waitFor(() => expect(labelsOf(root)).toEqual(['a', 'item 0 of holiday']), 20_000)
})

test('a slow first read with outdated statistics does not hide the waiting tasks', async () => {
  const queue = keeper.queue('photos')
  await (await queue.map('resize', ['a.jpg'])).added
  const outdated = { ...(await queue.stats()), waiting: 0, done: 1 }
  vi.spyOn(keeper, 'queue').mockReturnValue(queue)
  const stats = vi.spyOn(queue, 'stats').mockResolvedValue(outdated)
  vi.spyOn(queue, 'watchJobs').mockImplementationOnce(async function* () {
    stats.mockRestore()
    await new Promise((resolve) => setTimeout(resolve, 2000))
    yield []
  })
  await find(await show({ view: 'queues' }), '.tasks > li', 'no worker has a handler for resize')
})

test('waiting tasks show why and can be cancelled by their button; a pause is shown and can be ended', async () => {
  const queue = keeper.queue('photos')
  const task = await queue.add('resize', 'a.jpg')
  const root = await show({ view: 'queues' })
  const row = await find(root, '.tasks > li', 'no worker has a handler for resize')
  await find(root, '.note', 'No page offers to run these tasks.')
  ;(await find(root, '.title button', 'Pause')).click()
  await find(root, '.note', 'The queue is paused')
  expect((await queue.config()).paused).toBe(true)
  ;(await find(root, '.title button', 'Resume')).click()
  await vi.waitFor(async () => expect((await queue.config()).paused).toBeUndefined(), 10_000)
  row.querySelector<HTMLButtonElement>('.act')?.click()
  await vi.waitFor(async () => expect(await task.state()).toBe('cancelled'), 10_000)
})

test('a node is created, changed and deleted, and a change by another page does not overwrite what is typed', async () => {
  const root = await show({ view: 'nodes' })
  const name = await find<HTMLInputElement>(root, 'input[name="name"]')
  const data = await find<HTMLTextAreaElement>(root, 'textarea')
  await find(root, '[role="treeitem"]', '/')
  name.value = 'note'
  fire(root.querySelector('form'), 'submit')
  const item = await find(root, '[role="treeitem"]', 'note')
  expect(item.getAttribute('aria-selected')).toBe('true')
  await vi.waitFor(() => expect(data.disabled).toBe(false), 10_000)

  data.value = 'typed'
  fire(data, 'input')
  await keeper.setData('/note', 'theirs')
  await find(root, '.note', 'Another page has changed it meanwhile.')
  expect(data.value).toBe('typed')
  ;(await find(root, 'button', 'Load again')).click()
  await vi.waitFor(() => expect(data.value).toBe('theirs'), 10_000)
  data.value = 'mine'
  fire(data, 'input')
  ;(await find(root, 'button', 'Save')).click()
  await find(root, '.note', 'Saved as version 2.')
  ;(await find(root, 'button', 'Delete')).click()
  await vi.waitFor(async () => expect(await keeper.exists('/note')).toBeNull(), 10_000)
})

test('of a node with many children only some are read', async () => {
  await keeper.create('/many')
  for (let from = 0; from < 1000; from += 250)
    await keeper.multi(
      Array.from({ length: 250 }, (_, n) => ({ op: 'create', path: `/many/${String(from + n).padStart(4, '0')}` })),
    )
  const exists = vi.spyOn(keeper, 'exists')
  const root = await show({ view: 'nodes' })
  ;(await find(root, '[role="treeitem"]', 'many')).click()
  const more = await find(root, '[role="treeitem"]', '900 more')
  expect(exists.mock.calls.length).toBeLessThan(500)
  more.click()
  await find(root, '[role="treeitem"]', '800 more')
  await find(root, '[aria-selected="true"]', '0100')
})

test('a resolved notice is marked, and is not counted as unseen', async () => {
  const root = await show()
  const notice = (detail: KeeperEvents['notice']): boolean =>
    keeper.dispatchEvent(new CustomEvent('notice', { detail }))
  const [ann, bob] = [5 as ReplicaId, 6 as ReplicaId]
  notice({ code: 'NoPath', message: 'There is no way to Ann.', peer: ann })
  notice({ code: 'NoPath', message: 'There is no way to Bob.', peer: bob })
  const tab = await find(root, '[role="tab"]', 'Notices 2')
  notice({ code: 'Over', ends: 'NoPath', message: 'Ann is there again.', peer: ann })
  expect(tab.textContent).toBe('Notices 1')
  tab.click()
  expect((await find(root, '.notices li', 'no way to Ann')).dataset['kind']).toBe('over')
  expect((await find(root, '.notices li', 'no way to Bob')).dataset['kind']).toBe('notice')
  expect(root.querySelector<HTMLElement>('[role="tab"] .tag')?.hidden).toBe(true)
})

test('it reads nothing while hidden, and shows that its keeper is closed', async () => {
  const root = await show({ view: 'members' })
  await find(root, '.lead', 'This page is a client')
  const inspect = vi.spyOn(keeper, 'inspect')
  await vi.waitFor(() => expect(inspect).toHaveBeenCalled(), { timeout: 60_000 })
  scrollIntoView(false)
  inspect.mockClear()
  await new Promise((resolve) => setTimeout(resolve, 1500))
  expect(inspect).not.toHaveBeenCalled()
  scrollIntoView(true)
  await vi.waitFor(() => expect(inspect).toHaveBeenCalled(), 10_000)

  await keeper.close()
  await find(root, '.banner', 'This keeper is closed.')
  inspect.mockClear()
  await new Promise((resolve) => setTimeout(resolve, 1500))
  expect(inspect).not.toHaveBeenCalled()
  inspector?.close()
  inspector?.close()
  expect(element.children).toHaveLength(0)
})

test('a page that has lost its session shows that, and keeps the rest of its view', async () => {
  await keeper.queue('photos').add('resize', 'a.jpg')
  const root = await show({ view: 'queues' })
  await find(root, '.tasks > li', 'resize')
  await ensemble.crash(keeper)
  await find(root, '.banner', 'This page has lost its session')
  expect(root.querySelector('.error')?.textContent ?? '').toBe('')
  expect(root.querySelector('.tasks')?.textContent).toContain('resize')
})

test('wrong arguments are refused by their names', () => {
  expect(() => showInspector(null as never, keeper)).toThrow(/element must be/)
  expect(() => showInspector(element, {} as never)).toThrow(/keeper must be/)
  expect(() => showInspector(element, keeper, { veiw: 'nodes' } as never)).toThrow(/veiw is not an option: use view/)
  expect(() => showInspector(element, keeper, { view: 'all' } as never)).toThrow(/view/)
  expect(element.children).toHaveLength(0)
})
