// A manual retry respects the task's dependencies and its ordered group.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { Job } from '../../../src/task-client/jobs/job-types.ts'
import type { AddOptions, TaskHandle } from '../../../src/task-model/task-types.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { type FilePage, FileQueueTabs } from './file-queue-tabs.ts'

let tabs: FileQueueTabs
let here: FilePage
/** The inputs that have run, and those for which the handler throws. */
let runs: string[]
let refused: Set<string>
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
  runs = []
  refused = new Set()
  await tabs.dispatch()
  const run = (input: string): string => {
    runs.push(input)
    if (refused.has(input)) throw new Error('declined')
    return input
  }
  await tabs.until(here.queue.worker({ run }, { slots: 2 }))
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const add = (id: string, options: AddOptions = {}) => tabs.until(here.queue.add('run', id, { id, ...options }))
const reasonOf = async (task: Pick<TaskHandle<unknown>, 'report'>) => (await tabs.until(task.report())).reason
/** Resolves with the task's result, or with the message of its error. */
const endOf = (task: { result(): Promise<unknown> }) => tabs.until(task.result().catch(({ message }) => message))
const retried = (task: TaskHandle<unknown>) => tabs.until(task.retry()).then(() => endOf(task))
const passRetention = () => tabs.pass(20_000, 500)

describe('dependencies', () => {
  const WAYS = ['failed', 'cancelled'].flatMap((how) => ['stays', 'is deleted', 'is collected'].map((it) => [how, it]))

  test.each(WAYS)('a retry fails again if its dependency has %s, and %s', async (how, then) => {
    refused.add('charge')
    const charge = await add('charge', { delay: 500 })
    const ship = await add('ship', { after: [charge] })
    const notify = await add('notify', { after: [charge], onDepFail: 'run', delay: 1e6 })
    await tabs.until(notify.cancel())
    if (how === 'cancelled') await tabs.until(charge.cancel())
    expect(await endOf(ship)).toContain(`charge ${how}`)
    if (then === 'is deleted') await tabs.until(charge.delete())
    if (then === 'is collected') {
      await tabs.until(here.queue.configure(how === 'failed' ? { keepFailed: 1 } : { keep: 1 }))
      await tabs.until(notify.retry()).then(() => endOf(notify))
      await passRetention()
      expect(await tabs.codeOf(charge.state())).toBe('NoNode')
    } else expect(await retried(notify)).toBe('notify')
    expect(await retried(ship)).toMatch(/DependencyFailed.*charge/)
    await tabs.until(here.queue.retryDeadLetters())
    expect(await endOf(ship)).toMatch(/DependencyFailed.*charge/)
    expect(runs.filter((id) => id !== 'charge')).toEqual(['notify'])
  })

  test('a task that was cancelled first does not pass a dependency that failed later', async () => {
    refused.add('charge')
    const charge = await add('charge', { delay: 500 })
    const ship = await add('ship', { after: [charge] })
    await tabs.until(ship.cancel())
    await endOf(charge)
    await tabs.until(charge.delete())
    expect(await retried(ship)).toMatch(/DependencyFailed.*charge gone/)
    refused.clear()
    await add('charge', { delay: 500 })
    expect([await retried(ship), runs]).toEqual(['ship', ['charge', 'charge', 'ship']])
  })

  test.each(['delete', 'retention'])('dependencies that have succeeded count after %s', async (how) => {
    await tabs.until(here.queue.configure({ keep: 0 }))
    refused = new Set(['charge', 'ship'])
    const [pack, charge] = [await add('pack', { delay: 1000 }), await add('charge')]
    const ship = await add('ship', { after: [pack, charge] })
    expect(await endOf(ship)).toContain('charge failed')
    refused.delete('charge')
    expect([await endOf(pack), await retried(charge)]).toEqual(['pack', 'charge'])
    if (how === 'delete') await tabs.until(Promise.all([pack.delete(), charge.delete()]))
    await passRetention()
    expect(await retried(ship)).toContain('declined')
    await passRetention()
    expect([await tabs.codeOf(pack.state()), await tabs.codeOf(charge.state())]).toEqual(['NoNode', 'NoNode'])
    refused.clear()
    expect(await retried(ship)).toBe('ship')
  })

  test('deleting a dependency does not report the failure of its dependent again', async () => {
    refused.add('charge')
    const kinds: string[] = []
    const stop = new AbortController()
    const listen = async (): Promise<void> => {
      for await (const event of here.queue.events({ signal: stop.signal }))
        if ('id' in event && event.id === 'ship') kinds.push(event.kind)
    }
    const listening = listen().catch(() => undefined)
    const [pack, charge] = [await add('pack'), await add('charge', { delay: 500 })]
    await endOf(await add('ship', { after: [pack, charge] }))
    await tabs.pass(500)
    await tabs.until(pack.delete())
    await tabs.pass(500)
    stop.abort()
    await tabs.until(listening)
    expect(kinds).toEqual(['waiting', 'failed'])
  })

  test.each(['handle', 'id'])('a retry fails again if a job in its after, given by %s, was deleted', async (by) => {
    refused.add('page')
    const job = await tabs.until(here.queue.map('run', ['page'], { id: 'pages' }))
    const whole = await add('whole', { after: [by === 'id' ? job.id : job] })
    expect(await endOf(whole)).toContain('the job pages did not succeed')
    expect(await retried(whole)).toContain('the job pages did not succeed')
    await tabs.until(job.delete())
    expect([await retried(whole), runs]).toEqual([expect.stringMatching(/DependencyFailed.*pages/), ['page']])
  })
})

describe('ordered groups', () => {
  const group = 'doc'
  const STOP = 'has stopped at draft, which has failed: retry or delete that task'
  beforeEach(async () => {
    refused.add('draft')
    await tabs.until(here.queue.configure({ groups: { doc: { ordered: true, stopOnFailure: true } } }))
  })

  /** Resolves with what a loop yields, followed by its error. */
  async function loop<T>(items: AsyncIterable<T>): Promise<unknown[]> {
    const found: unknown[] = []
    const read = async (): Promise<void> => {
      for await (const item of items) found.push(item)
    }
    const error = await tabs.errorOf(read())
    return [...found, error]
  }

  test('result() names the failure and the remedy, and works after the retry', async () => {
    const draft = await add('draft', { group, delay: 3000, dedup: { key: 'k', mode: 'debounce' } })
    const final = await add('final', { group })
    expect(await tabs.errorOf(final.result())).toMatchObject({
      code: 'GroupStopped',
      message: `the task final cannot continue, because its group ${STOP}`,
      cause: { code: 'TaskFailed', taskId: 'draft', failure: { message: 'declined' } },
    })
    refused.clear()
    const [, result] = await tabs.until(Promise.all([draft.retry(), final.result()]))
    expect([result, runs]).toEqual(['final', ['draft', 'draft', 'final']])
  })

  test('a stop reaches those that wait indirectly, and no other task', async () => {
    const draft = await add('draft', { group })
    const final = await add('final', { group })
    const other = (await add('other', { delay: 20_000 })).result()
    await tabs.pass(5000)
    const publish = await add('publish', { after: [final] })
    const announce = await add('announce', { after: [publish] })
    expect(await endOf(announce)).toBe(`the task announce cannot continue, because the group doc ${STOP}`)
    expect(await reasonOf(publish)).toBe(`waits for final to end; the group doc ${STOP}`)
    expect(await endOf(await add('needs', { group, after: [draft] }))).toContain('DependencyFailed')
    expect(await tabs.until(other)).toBe('other')
  })

  test.each(['task', 'job'])('a stop does not reach a task that waits for a running %s', async (kind) => {
    const slow = () => new Promise((resolve) => void here.tab.clock.after(10_000, () => resolve('slow')))
    await tabs.until(here.queue.worker({ slow }))
    // The draft is older, and fails without a run after the urgent task has passed it.
    await add('draft', { group, after: [await add('never', { delay: 1e6 })], expires: 2000 })
    const options = { group, priority: 1 }
    const urgent = await tabs.until<TaskHandle<unknown> | Job<unknown>>(
      kind === 'task' ? here.queue.add('slow', 0, options) : here.queue.map('slow', [0], options),
    )
    const publish = await add('publish', { after: [urgent] })
    await tabs.pass(4000)
    expect(await endOf(await add('final', { group }))).toContain(STOP)
    const reason = await reasonOf(publish)
    expect(await endOf(publish)).toBe('publish')
    expect(reason).not.toContain('stopped')
  })

  test('the loops of a job yield its results, and then throw the error of the item that stops it', async () => {
    const job = await tabs.until(here.queue.map('run', ['title', 'draft', 'final'], { id: 'edits', group }))
    const whole = await add('whole', { after: [job] })
    const error = { code: 'TaskFailed', index: 1, failure: { message: 'declined' } }
    for (const ordered of [false, true])
      expect(await loop(job.results({ ordered }))).toMatchObject([{ value: 'title' }, error])
    expect((await loop(job.events())).slice(-2)).toMatchObject([{ done: 1, failed: 1, open: 1 }, error])
    expect(await tabs.errorOf(job.result())).toMatchObject(error)
    expect(await endOf(whole)).toMatch(/cannot continue.*: retry the job edits, or delete it$/)
    refused.clear()
    await tabs.until(job.retry())
    expect([await endOf(job), await endOf(whole)]).toEqual([['title', 'draft', 'final'], 'whole'])
  })

  test('a job behind a failed task throws until that is deleted, also in another page', async () => {
    const draft = await add('draft', { group })
    await tabs.until(here.queue.map('run', ['one', 'two'], { id: 'edits', group }))
    const job = await tabs.until((await tabs.page()).queue.job('edits'))
    if (job === null) throw new Error('the job is missing')
    expect(await endOf(job)).toBe(`the job edits cannot continue, because its group ${STOP}`)
    expect(await loop(job)).toMatchObject([{ code: 'GroupStopped' }])
    await tabs.until(draft.delete())
    expect(await endOf(job)).toEqual(['one', 'two'])
  })

  test('a job over a stopped job is incomplete, until map is called again', async () => {
    const draft = await add('draft', { group })
    const first = await tabs.until(here.queue.map('run', ['one', 'two'], { id: 'edits', group }))
    const chain = () => tabs.until(here.queue.map('run', first, { id: 'copies' }))
    expect(await tabs.errorOf((await chain()).result())).toMatchObject({ cause: { code: 'GroupStopped' } })
    await tabs.until(draft.delete())
    expect(await endOf(await chain())).toMatchObject([{ value: 'one' }, { value: 'two' }])
  })

  test.each(['queue.drained', 'task.events', 'batch.events'])('%s warns of a stop, and continues', async (call) => {
    const [subject, wait] = call.split('.')
    const warn = captureWarnings()
    const draft = await add('draft', { group })
    const batch = await tabs.until(
      here.queue.addAll([{ name: 'run', input: 'final', options: { group, delay: 6000 } }]),
    )
    const follow = async (): Promise<void> => {
      for await (const _ of (subject === 'task' ? (batch[0] as TaskHandle<unknown>) : batch).events());
    }
    const waiting = wait === 'drained' ? here.queue.drained() : follow()
    await tabs.pass(4000)
    expect(warn).not.toHaveBeenCalled()
    await tabs.pass(6000)
    const warning = `${wait}() continues to wait for a task of the queue q, because its group ${STOP}`
    expect(warn.mock.calls).toEqual([[expect.stringContaining(warning)]])
    await tabs.until(Promise.all([draft.delete(), waiting]))
  })

  test('a wait sends no requests while nothing changes, although another group has stopped', async () => {
    await endOf(await add('draft', { group }))
    const later = (await add('later', { delay: 200_000 })).result()
    await tabs.pass(20_000, 500)
    const reads = (['getData', 'getChildren', 'exists', 'multi'] as const).map((name) =>
      vi.spyOn(here.tab.client, name),
    )
    await tabs.pass(60_000, 500)
    expect(reads.flatMap(({ mock }) => mock.calls)).toEqual([])
    expect(await tabs.until(later, 200_000)).toBe('later')
  })

  test('the loop of addAll yields the results of other groups before it throws', async () => {
    await add('draft', { group })
    const entry = (input: string, options: AddOptions) => ({ name: 'run', input, options })
    const batch = await tabs.until(here.queue.addAll([entry('final', { group }), entry('other', { delay: 20_000 })]))
    expect(await loop(batch.results())).toMatchObject([{ value: 'other' }, { code: 'GroupStopped' }])
    expect(await tabs.codeOf(batch.result())).toBe('GroupStopped')
  })

  test.each(['none', 'deleted', 'collected'])(
    'a failed draft is not retried after a newer one (third: %s)',
    async (how) => {
      const dedup = { key: 'text' }
      const draft = await add('draft', { group, dedup })
      await endOf(draft)
      expect(await endOf(await add('final', { group, dedup }))).toBe('final')
      if (how !== 'none') {
        // The key's znode goes with the last task that has taken it.
        const third = await add('third', { group, dedup, delay: 1e6 })
        await tabs.until<unknown>(how === 'deleted' ? third.delete() : third.cancel())
        await tabs.until(here.queue.configure({ keep: 0 }))
        await passRetention()
      }
      refused.clear()
      expect(await tabs.errorOf(draft.retry())).toMatchObject({
        code: 'NodeExists',
        message: expect.stringContaining('newer task final'),
      })
      expect([await tabs.until(here.queue.retryDeadLetters()), runs]).toEqual([0, ['draft', 'final']])
    },
  )
})
