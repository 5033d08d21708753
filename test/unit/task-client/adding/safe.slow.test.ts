// `add` and `job.added` resolve only when the input or the result of each task is in two browsers.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { sleep } from '../../../../src/recipes/deadline.ts'
import type { Job } from '../../../../src/task-client/jobs/job-types.ts'
import { captureWarnings } from '../../../fixtures/warnings.ts'
import { Browser, link } from '../../files/stage.ts'
import { type FilePage, FileQueueTabs, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let there: Browser
let laptop: FilePage
let phone: FilePage
/** The laptop stores a file of a size only once that size is in this set. */
let admitted: Set<number>
beforeEach(async () => {
  captureWarnings()
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  await tabs.dispatch({}, 600_000, true)
  there = new Browser(tabs, 'b2')
  laptop = await tabs.page()
  phone = await tabs.page({}, there)
  link([laptop.tab, tabs.browser], [phone.tab, there])
  admitted = new Set()
  const { draft } = tabs.browser.store
  tabs.browser.store.draft = async (id, size) => {
    while (!admitted.has(size)) await sleep(laptop.tab.clock, 100)
    return draft(id, size)
  }
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const INPUT = 'pixels'.length
const RESULT = 'pixels!'.length
const convert = async (file: File): Promise<Blob> => new Blob([`${await file.text()}!`])

const convertLater = (file: File): Promise<Blob> => sleep(phone.tab.clock, 5000).then(() => convert(file))

async function leave({ tab }: FilePage): Promise<void> {
  tab.host.close()
  await tabs.until(tab.client.close())
}

async function isPending(promise: Promise<unknown>): Promise<boolean> {
  const settled = vi.fn()
  promise.then(settled, settled)
  await tabs.pass(3000)
  return settled.mock.calls.length === 0
}

const jobOn = async ({ queue }: FilePage): Promise<Job<Blob>> => (await tabs.until(queue.job('j'))) as Job<Blob>

/** Loses the phone. Resolves with how many tasks `retry()` runs again, and with the result. */
async function withoutPhone(): Promise<[number, string]> {
  await leave(phone)
  admitted.add(RESULT)
  await tabs.until(laptop.queue.worker({ convert }))
  const { value: task } = await tabs.until(laptop.queue.tasks({ name: 'convert' })[Symbol.asyncIterator]().next())
  const handle = laptop.queue.handle('convert', task?.id as string)
  const retried = Number(await tabs.until(handle.retry()))
  return [retried, await (await tabs.until(handle.result())).text()]
}

describe.each([
  ['add', (): Promise<unknown> => phone.queue.add('convert', photo())],
  ['added', (): Promise<unknown> => phone.queue.map('convert', [photo()], { id: 'j' }).then((job) => job.added)],
])('%s', (_, add) => {
  test('waits for the copy of the result if the task is done before the copy of its input', async () => {
    await tabs.until(phone.queue.worker({ convert }))
    const adding = add()
    expect(await isPending(adding)).toBe(true)
    expect(await tabs.until(phone.queue.stats())).toMatchObject({ waiting: 0, running: 0 })
    admitted.add(RESULT)
    await tabs.until(adding)
    expect(await withoutPhone()).toEqual([0, 'pixels!'])
  })

  test('resolves if the other browser refuses the result', async () => {
    await tabs.until(phone.queue.worker({ convert }))
    const adding = add()
    expect(await isPending(adding)).toBe(true)
    tabs.browser.store.free = 0
    admitted.add(RESULT)
    expect(await tabs.codeOf(adding)).toBe('resolved')
  })

  test('leaves an input with two copies in place until the result has two', async () => {
    await tabs.until(phone.queue.worker({ convert: convertLater }))
    admitted.add(INPUT)
    await tabs.until(add(), 3000)
    await tabs.pass(30_000)
    expect(await withoutPhone()).toEqual([1, 'pixels!'])
  })

  test('lets the input go once the result has two copies', async () => {
    await tabs.until(phone.queue.worker({ convert: convertLater }))
    admitted.add(INPUT).add(RESULT)
    await tabs.until(add(), 3000)
    await tabs.pass(30_000)
    expect([there.store.files.size, tabs.held]).toEqual([1, 1])
  })

  test('keeps an input whose copy is made while the completion is on its way', async () => {
    const { client } = phone.tab
    const multi = client.multi.bind(client)
    let added: Promise<unknown> | undefined
    client.multi = async (ops, options) => {
      if (ops.some(({ op, path }) => op === 'delete' && path.endsWith('.new'))) {
        admitted.add(INPUT)
        await added
      }
      return multi(ops, options)
    }
    await tabs.until(phone.queue.worker({ convert }))
    added = add()
    await tabs.until(added.then(() => phone.queue.drained()))
    expect(await withoutPhone()).toEqual([1, 'pixels!'])
  })
})

test('added waits for the copy of a result on other pages too', async () => {
  await tabs.until(phone.queue.worker({ convert }))
  await tabs.until(phone.queue.map('convert', [photo()], { id: 'j' }))
  await tabs.pass(3000)
  const { added } = await jobOn(laptop)
  expect(await isPending(added)).toBe(true)
  admitted.add(RESULT)
  await tabs.until(added)
})

describe.each([
  ['a second map', () => tabs.until(phone.queue.map('convert', [photo()], { id: 'j' }))],
  ['queue.job', () => jobOn(phone)],
])('after a reload, added of %s', (_, find) => {
  test.each([
    ['input', INPUT],
    ['result', RESULT],
  ])('waits for the copy of an %s that only this browser has', async (what, size) => {
    if (what === 'result') await tabs.until(phone.queue.worker({ convert }))
    await tabs.until(phone.queue.map('convert', [photo()], { id: 'j' }))
    await tabs.pass(3000)
    await leave(phone)
    phone = await tabs.page({}, there)
    link([laptop.tab, tabs.browser], [phone.tab, there])
    const { added } = await find()
    expect(await isPending(added)).toBe(true)
    admitted.add(size)
    await tabs.until(added)
    expect(await withoutPhone()).toEqual([0, 'pixels!'])
  })
})

test('a browser that is alone deletes an input when its task is done', async () => {
  await leave(laptop)
  await tabs.until(phone.queue.worker({ convert }))
  await tabs.until(phone.queue.add('convert', photo()))
  await tabs.pass(25_000)
  expect(there.store.files.size).toBe(1)
})
