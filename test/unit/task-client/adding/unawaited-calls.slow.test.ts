// A call waits for the earlier calls that it relies on, and for no others.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { AddOptions, TaskContext } from '../../../../src/task-model/task-types.ts'
import { Gate } from '../../tasks/ageing-tabs.ts'
import { FileQueueTabs, type OpenedPage, photo } from '../../tasks/file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: OpenedPage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  await tabs.dispatch()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const INPUTS = { 'a short text': 'x', 'a long text': 'x'.repeat(40_000), 'a file': photo() }
const KINDS = Object.keys(INPUTS) as (keyof typeof INPUTS)[]
const step = async (_: unknown, { after }: TaskContext): Promise<number> => 1 + Number((await after())[0] ?? 0)

test.each(KINDS.flatMap((first) => KINDS.map((second) => [first, second] as const)))(
  'a call with %s can be named in the after of one with %s, and that by a third',
  async (first, second) => {
    const { queue } = here
    await tabs.until(queue.worker({ step }))
    const [, , last] = await tabs.until(
      Promise.all([
        queue.add('step', INPUTS[first], { id: 'a' }),
        queue.add('step', INPUTS[second], { id: 'b', after: ['a'] }),
        queue.add('step', null, { after: ['b'] }),
      ]),
    )
    expect(await tabs.until(last.result())).toBe(3)
  },
)

test.each(['j', 'Größe.pdf', 'j'.repeat(100)])('after can name the job of an unawaited map: %s', async (id) => {
  const { queue } = here
  await tabs.until(queue.worker({ step }))
  const [, task] = await tabs.until(
    Promise.all([queue.map('step', [photo()], { id }), queue.add('step', null, { after: [id] })]),
  )
  expect(await tabs.until(task.result())).toBe(2)
})

test('a call whose dependency is refused rejects', async () => {
  const aborting = new AbortController()
  const first = here.queue.add('step', photo(), { id: 'a', signal: aborting.signal })
  const second = here.queue.add('step', null, { after: ['a'] })
  aborting.abort()
  expect(await Promise.all([first, second].map((call) => tabs.codeOf(call)))).toEqual(['Aborted', 'NoNode'])
})

test.each([
  ['alone', []],
  ['with other groups', ['b', 'c']],
])('a write conflict of a task that is sent %s delays only its own ordered group', async (_, others) => {
  const { queue, tab } = here
  await tabs.until(queue.configure({ eachGroup: { ordered: true } }))
  const stored: string[] = []
  const add = (text: string, options: AddOptions) => queue.add('send', text, options).then(() => stored.push(text))
  const replace = (group: string) => add(group, { id: `of-${group}`, group, dedup: { key: group, mode: 'replace' } })
  await tabs.until(add('first', { group: 'chat' }))
  const gate = new Gate()
  const multi = tab.client.multi.bind(tab.client)
  vi.spyOn(tab.client, 'multi').mockImplementation(async (ops) => {
    const added = ops.filter(({ op, path }) => op === 'create' && path.includes('/of-'))
    if (!added.some(({ path }) => path.endsWith('/of-a'))) return multi(ops)
    if (added.length > 1) return multi([{ op: 'check', path: '/absent', version: -1 }, ...ops])
    await gate.promise
    return multi(ops)
  })
  const calls = ['a', ...others].map(replace)
  await tabs.pass(1000)
  calls.push(add('behind a', { group: 'a' }), add('message', { group: 'chat' }))
  await tabs.pass(1000)
  expect(stored).toEqual(['first', ...others, 'message'])
  gate.resolve()
  await tabs.until(Promise.all(calls))
  expect(stored.slice(-2)).toEqual(['a', 'behind a'])
})
