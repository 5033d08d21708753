import { afterEach, beforeEach, expect, test } from 'vitest'
import { OrderedGroups } from '../../../src/task-model/ordered-groups.ts'
import type { TaskFacts } from '../../../src/task-model/task-facts.ts'
import type { AddOptions, AnyTasks, TaskHandle } from '../../../src/task-model/task-types.ts'
import { lazyQueue, QueueCode } from '../../../src/tasks/lazy-queue.ts'
import { openQueue } from '../../../src/tasks/queue-chunk.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { Browser, link } from '../files/stage.ts'
import { type FilePage, FileQueueTabs, photo } from './file-queue-tabs.ts'
import { newFacts } from './task-facts.ts'
import { loadTree } from './tree-recording.ts'

let tabs: FileQueueTabs
let here: FilePage
beforeEach(async () => {
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  here = await tabs.page()
})
afterEach(async () => {
  await tabs.close()
  expect(tabs.problems).toEqual([])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void here.tab.clock.after(ms, resolve))
const add = (id: string, options: AddOptions = {}, name = 'send') =>
  tabs.until(here.queue.add(name, id, { id, group: 'g', ...options }))
const reasonOf = async (task: TaskHandle<unknown>): Promise<string> => (await tabs.until(task.report())).reason

/** Replaces the pages with one that opens a recording, and resolves with its notes. */
async function reopen<Notes>(release: string, scene: string): Promise<Notes> {
  await tabs.close()
  tabs = new FileQueueTabs()
  tabs.isInLeadersProcess = true
  const notes = loadTree<Notes>(tabs, release, scene)
  here = await tabs.page()
  return notes
}

/** Makes all groups ordered, and returns the list of the inputs that have run. */
async function start(stopOnFailure = false): Promise<string[]> {
  await tabs.until(here.queue.configure({ eachGroup: { ordered: true, stopOnFailure }, keep: 0, keepFailed: 0 }))
  return work()
}

async function work(): Promise<string[]> {
  const sent: string[] = []
  await tabs.dispatch()
  const send = (what: string): void => {
    sent.push(what)
    if (what === 'bad') throw new Error('refused')
  }
  await tabs.until(here.queue.worker({ send }, { slots: 3 }))
  return sent
}

test('a task without a handler holds only its group and priority, and the reports name it', async () => {
  const sent = await start()
  const first = await add('create', {}, 'unknown')
  const second = await add('publish')
  await add('other', { group: 'h' })
  await add('minor', { priority: 1 })
  await tabs.pass(2000)
  expect(sent).toEqual(['other', 'minor'])
  expect(await reasonOf(second)).toBe('waits for its turn behind create in its ordered group')
  expect(await reasonOf(first)).toBe('no worker has a handler for unknown')
  await tabs.until(here.queue.configure({ eachGroup: undefined }))
  await tabs.until(second.result())
})

test('a debounce keeps its place, and a delay takes it when it is due', async () => {
  const sent = await start()
  await add('late', { delay: 5000, dedup: { key: 'late' } })
  await add('soon', { delay: 1000 })
  await add('save', { delay: 2000, dedup: { key: 'draft', mode: 'debounce' } })
  await add('publish')
  await tabs.until(here.queue.drained())
  expect(sent).toEqual(['soon', 'save', 'publish', 'late'])
})

test.each(['directly', 'through another group', 'through the order of another group'])(
  'the later items of a job pass a task that needs them %s',
  async (how) => {
    const sent = await start()
    async function* inputs(): AsyncGenerator<string> {
      await sleep(3000)
      yield* ['one', 'two']
    }
    const job = await tabs.until(here.queue.map('send', inputs(), { group: 'g' }))
    let needed = how === 'directly' ? job : await add('via1', { group: 'h', after: [job] })
    if (how.includes('order')) needed = await add('via2', { group: 'h' })
    await add('sum', { after: [needed] })
    await tabs.until((await add('last')).result())
    expect(sent.filter((what) => !what.startsWith('via'))).toEqual(['one', 'two', 'sum', 'last'])
  },
)

test('a delayed task does not wait for younger ones, so it closes no cycle through them', async () => {
  const sent = await start()
  await add('first', { after: [await add('delayed', { group: 'h', delay: 5000 })] })
  const job = await tabs.until(here.queue.map('send', ['item'], { group: 'g' }))
  await add('follower', { group: 'h', after: [job] })
  await tabs.until(here.queue.drained())
  expect(sent).toEqual(['delayed', 'first', 'item', 'follower'])
})

test('a younger task passes a retried one that depends on its id', async () => {
  const sent = await start()
  await tabs.until(here.queue.configure({ keepFailed: 10 }))
  const first = await add('first')
  const bad = await add('bad', { after: [first] })
  await tabs.pass(500)
  await tabs.until(first.delete().then(() => here.queue.pause()))
  for (const id of ['other', 'first']) await add(id)
  await tabs.until(bad.retry().then(() => here.queue.resume()))
  await tabs.until(here.queue.drained())
  expect(sent).toEqual(['first', 'bad', 'first', 'bad', 'other'])
})

test.each(['today', '0.5'])(
  'stopOnFailure outlasts retention and a pause by a tab of %s, until the task is deleted',
  async (release) => {
    if (release === '0.5') await reopen(release, 'rewritten-configuration')
    const sent = await (release === '0.5' ? work() : start(true))
    await tabs.until(here.queue.pause().then(() => here.queue.resume()))
    expect((await tabs.until(here.queue.config())).eachGroup?.stopOnFailure).toBe(true)
    const [bad, next] = [await add('bad'), await add('next')]
    await tabs.pass(15_000)
    expect(await reasonOf(next)).toMatch(/stopped at bad.*retry or delete/)
    await tabs.until(bad.retry())
    await tabs.pass(1000)
    expect(sent).toEqual(['bad', 'bad'])
    expect([await tabs.until(bad.delete()), await tabs.until(bad.delete())]).toEqual([true, false])
    await tabs.until(next.result())
    expect((await tabs.until(here.tab.client.getChildren('/tk/q/q/x'))).children).toEqual([])
  },
)

test('a job whose item stops its group is kept, so that it can be deleted', async () => {
  await start(true)
  const job = await tabs.until(here.queue.map('send', ['bad'], { group: 'g', keepFor: 0 }))
  await tabs.pass(15_000)
  const next = await add('next')
  expect(await tabs.until(job.failures())).toHaveLength(1)
  expect(await reasonOf(next)).toContain(`retry the job ${job.id}, or delete it`)
  await tabs.until(job.delete().then(() => next.result()))
})

test.each(['rerun', 'debounce', 'join'] as const)(
  'a failed task stops nothing once a newer one has its key, also after retention: %s',
  async (mode) => {
    const sent = await start(true)
    await tabs.until(here.queue.configure({ keepFailed: 10 }))
    await tabs.until(here.queue.worker({ sync: () => sleep(2000).then(() => Promise.reject(new Error('refused'))) }))
    const options = { dedup: { key: 'doc', mode }, ...(mode === 'debounce' && { delay: 100 }) }
    const first = await add('first', options, 'sync')
    await tabs.pass(mode === 'rerun' ? 1000 : 3000)
    await tabs.until((await add('second', options)).result())
    await tabs.pass(15_000, 500)
    await tabs.until((await add('third')).result())
    expect([sent, await tabs.until(first.state())]).toEqual([['second', 'third'], 'failed'])
    // The newer task is retained only as long as the failed one.
    await tabs.until(first.delete())
    await tabs.pass(15_000, 500)
    expect(await tabs.codeOf(here.queue.handle('send', 'second').state())).toBe('NoNode')
  },
)

test('a failed task stops its group again if the newer one is cancelled, and can be retried', async () => {
  const sent = await start(true)
  const dedup = { key: 'doc' }
  const bad = await add('bad', { dedup })
  await tabs.pass(500)
  const [newer, next] = [await add('newer', { dedup }, 'unknown'), await add('next')]
  expect(await reasonOf(next)).toMatch(/behind newer/)
  await tabs.until(newer.cancel())
  await tabs.pass(500)
  expect(await reasonOf(next)).toMatch(/stopped at bad.*retry or delete/)
  expect([sent, await tabs.until(bad.retry())]).toEqual([['bad', 'bad'], true])
})

test('a report does not advise deleting a failed task that another one needs', async () => {
  await start(true)
  const bad = await add('bad')
  const next = await add('next', { after: [bad], onDepFail: 'run' })
  await tabs.pass(500)
  expect(await reasonOf(next)).toMatch(/stopped at bad.*: retry that task$/)
  expect([await tabs.codeOf(bad.delete()), await tabs.until(bad.retry())]).toEqual(['NotEmpty', true])
})

test('a report does not advise running a task again while another one has its key', async () => {
  await tabs.dispatch()
  const there = new Browser(tabs, 'b2')
  const far = await tabs.page({}, there)
  const [end] = link([here.tab, tabs.browser], [far.tab, there])
  const dedup = { key: 'k' }
  const task = await tabs.until(here.queue.add('grow', photo(), { dedup }))
  end.close('the page is away')
  await tabs.until(far.queue.worker({ grow: () => new Blob(['grown']) }).then(() => far.queue.drained()))
  far.tab.host.close()
  await tabs.until(far.tab.client.close())
  const newer = await add('newer', { dedup }, 'grow')
  expect(await reasonOf(task)).toMatch(/^done, but .* b2$/)
  expect(await tabs.codeOf(task.retry())).toBe('NodeExists')
  await tabs.until(newer.cancel())
  expect(await reasonOf(task)).toMatch(/retry\(\) runs the task again$/)
  expect(await tabs.until(task.retry())).toBe(true)
})

test.each([
  ['h', 'behind publish in its ordered group, and publish waits for plan; '],
  ['g', 'behind plan in its ordered group; '],
])('reports name the cycle of a handler in the group %s that awaits a job', async (group, behind) => {
  const sent = await start()
  const plan = async (): Promise<unknown> => {
    await sleep(1000)
    return (await here.queue.map('send', ['page'], { id: 'pages', group: 'g' })).result()
  }
  await tabs.until(here.queue.worker({ plan }))
  const planner = await add('plan', { group }, 'plan')
  await add('publish', { after: [planner] })
  await tabs.pass(3000)
  const job = await tabs.until((await tabs.page()).queue.job('pages'))
  expect((await tabs.until(job?.report() ?? Promise.reject())).reason).toBe(
    `item 0: waits for its turn ${behind}if the handler of plan awaits this job, that is a cycle: give the job another group`,
  )
  expect(sent).toEqual([])
})

test('reports suspect no cycle where tasks only wait for a running one', async () => {
  await start()
  await tabs.until(here.queue.worker({ slow: () => sleep(5000) }))
  await tabs.until(here.queue.pause())
  await add('slow', {}, 'slow')
  const job = await tabs.until(here.queue.map('send', ['early'], { group: 'g' }))
  await tabs.until(job.added.then(() => here.queue.resume()))
  await tabs.pass(500)
  const behind = 'waits for its turn behind slow in its ordered group'
  expect([await reasonOf(await add('late')), (await tabs.until(job.report())).reason]).toEqual([
    behind,
    `item 0: ${behind}`,
  ])
})

test('stopOnFailure needs ordered', async () => {
  expect(await tabs.codeOf(here.queue.configure({ eachGroup: { stopOnFailure: true } }))).toBe('BadArguments')
})

test('delete ends a run, and frees the id, the key and the files', async () => {
  await tabs.dispatch()
  await tabs.until(here.queue.worker({ read: (file: File) => sleep(3000).then(() => file.size) }, { slots: 2 }))
  const options = { id: 'a', dedup: { key: 'k', throttle: 1e6 } }
  const first = await tabs.until(here.queue.add('read', photo('old'), options))
  await tabs.pass(500)
  await tabs.until(first.delete())
  expect(await tabs.codeOf(first.result())).toBe('NoNode')
  const second = await tabs.until(here.queue.add('read', photo('newer'), options))
  expect(await tabs.until(second.result())).toBe(5)
  await tabs.until((await tabs.until(here.queue.add('unknown', photo()))).delete())
  await tabs.pass(60_000, 500)
  expect([tabs.held, await tabs.fileNodes(here)]).toEqual([0, []])
})

test('delete refuses the parts of a job, and a task that another one needs', async () => {
  const job = await tabs.until(here.queue.map('send', [1]))
  await tabs.until(job.added)
  const { value: item } = await tabs.until(here.queue.tasks({ state: 'waiting' }).next())
  for (const id of [job.id, item?.id ?? ''])
    expect(await tabs.codeOf(here.queue.handle('send', id).delete())).toBe('BadArguments')
  const first = await add('first')
  await add('second', { after: [first] })
  expect([await tabs.codeOf(first.delete()), await tabs.until(first.state())]).toEqual(['NotEmpty', 'waiting'])
})

test('any string is a group, with a rate of its own', async () => {
  const sent = await start()
  await tabs.until(here.queue.configure({ rate: { limit: 9, per: 1e6 }, eachGroup: { rate: { limit: 1, per: 1e6 } } }))
  const groups = ['-kq3', '/', '//', '__proto__', 'é 😀']
  for (const group of [...groups, ...groups]) await tabs.until(here.queue.add('send', group, { group }))
  await tabs.pass(1000)
  expect(sent).toEqual(groups)
  for (const group of ['', '\ud800', 'x'.repeat(256)])
    expect(await tabs.codeOf(here.queue.add('send', 0, { group }))).toBe('BadArguments')
})

test('the queue objects of a keeper keep the order of their calls, also while the code loads', async () => {
  const sent = await start()
  const code = new QueueCode(() => sleep(100).then(() => (name, options) => openQueue(here.tab, name, options)))
  const kept = lazyQueue<AnyTasks>('q', {}, code)
  for (const round of ['abcd', 'efgh']) {
    await tabs.until(
      Promise.all([...round].map((what, at) => (at % 2 ? kept : lazyQueue<AnyTasks>('q', {}, code)).add('send', what))),
    )
  }
  await tabs.until(kept.drained())
  expect(sent.join('')).toBe('abcdefgh')
})

test('10,000 held groups add no work for the tasks of another', () => {
  const workBeside = (count: number): number => {
    let reads = 0
    const counted = (id: string, zxid: number, group: string) =>
      new Proxy(newFacts(id, zxid, { group }), { get: (facts, key) => ++reads && Reflect.get(facts, key) })
    const groups = new OrderedGroups({ eachGroup: { ordered: true } }, () => null)
    const hold = (group: string): void => {
      const second = counted(`${group}b`, 2, group)
      for (const task of [counted(`${group}a`, 1, group), second]) groups.put(task, 0)
      groups.holds(second)
    }
    for (let n = 0; n < count; n++) hold(`${n}`)
    reads = 0
    hold('g')
    groups.remove('ga')
    expect(groups.takeFreed(5000)).toEqual(['gb'])
    return reads
  }
  expect(workBeside(10_000)).toBe(workBeside(0))
})

test('groups behind one gate cost linear work, at most once a second', () => {
  const lookupsBeside = (count: number): number => {
    const tasks = new Map<string, TaskFacts>()
    let lookups = 0
    const groups = new OrderedGroups({ eachGroup: { ordered: true } }, (id) => (++lookups && tasks.get(id)) || null)
    const put = (id: string, group: string, after: string[] = []): void => {
      const task = newFacts(id, tasks.size + 1, { group, after })
      tasks.set(id, task)
      groups.put(task, 0)
      groups.holds(task)
    }
    for (let n = 0; n < count; n++) put(`download ${n}`, `url ${n}`)
    put('gate', 'gate', [...tasks.keys()])
    for (let n = 0; n < count; n++) for (const step of 'ab') put(`${n}${step}`, `doc ${n}`, ['gate'])
    lookups = 0
    for (let now = 0; now < 1000; now += 100) {
      put(`tick ${now}`, 'clock')
      expect(groups.takeFreed(now)).toEqual([])
    }
    return lookups
  }
  for (const count of [120, 1200]) expect(lookupsBeside(count)).toBeLessThanOrEqual(6 * count + 3)
})

test('exactly the items that a front waits for may pass it, while tasks come and go', async () => {
  const step = fc.record({
    group: fc.nat(2),
    isItem: fc.boolean(),
    after: fc.array(fc.nat(), { maxLength: 2 }),
    ends: fc.nat(),
  })
  const property = fc.property(fc.array(step, { maxLength: 30, size: 'max' }), (steps) => {
    const tasks = new Map<string, TaskFacts>()
    const groups = new OrderedGroups({ eachGroup: { ordered: true } }, (id) => tasks.get(id) ?? null)
    const held = new Set<string>()
    // Each group has one job, whose id is the group's name.
    const frontOf = (group: string) => [...tasks.values()].find((task) => task.group === group)?.id ?? ''
    const mayStart = ({ id, group, job = '' }: TaskFacts): boolean => {
      const needs = new Set([frontOf(group)])
      for (const one of needs) {
        const task = tasks.get(one) ?? [...tasks.values()].find((item) => item.job === one)
        if (task === undefined) continue
        if (task.job === undefined) for (const other of task.uses) needs.add(other)
        needs.add(frontOf(task.group))
      }
      return id === frontOf(group) || (job !== '' && needs.has(job))
    }
    for (const [at, { isItem, after, ends, ...step }] of steps.entries()) {
      const group = `g${step.group}`
      const known = ['g0', 'g1', 'g2', ...tasks.keys()]
      const more = isItem ? { job: group, after: [group] } : { after: after.map((n) => known[n % known.length] ?? '') }
      const added = newFacts(`t${at}`, at + 1, { group, ...more })
      tasks.set(added.id, added)
      groups.put(added, 0)
      const ended = known[ends % (2 * known.length)] ?? ''
      if (tasks.delete(ended)) groups.remove(ended)
      // A second has passed, so a review is due.
      for (const id of groups.takeFreed(1000 * at)) held.delete(id)
      for (const task of tasks.values()) {
        if (!held.has(task.id) && groups.holds(task)) held.add(task.id)
        expect(held.has(task.id), task.id).toBe(!mayStart(task))
      }
    }
  })
  await fc.assert(property, { numRuns: cases({ ci: 100, nightly: 5000 }) })
})
