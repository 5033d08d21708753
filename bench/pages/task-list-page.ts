import { createElement } from 'react'
import { createRoot, type Root } from 'react-dom/client'
import { type AnyTasks, Keeper, type TaskHandle, type TaskQueue } from '../../src/index.ts'
import { KeeperProvider, useJobs, useTask, useTasks } from '../../src/react/index.ts'

type Figures = Record<string, number>

declare global {
  interface Window {
    listBench: {
      fill(count: number): Promise<void>
      /** Times sorted lists. The first one scans the queue. */
      list(): Promise<Figures>
      /** Resolves when the page shows the oldest tasks, and some rows that follow one task each. */
      show(): Promise<void>
      /** Unmounts the hooks, and times calls while the page still has its index. */
      call(): Promise<Figures>
      fillJobs(count: number): Promise<void>
      /** Times one way to list all jobs with their progress. */
      listJobs(way: 'watchJobs' | 'progress', count: number): Promise<number>
      /** Resolves when the page shows all jobs. */
      showJobs(): Promise<void>
    }
  }
}

const GROUPS = 100
const ADDED_TOGETHER = 1000
const PAGES = Array.from({ length: 10 }, (_, n) => n)
const JOBS_TOGETHER = 20
const ROWS = 20
const CALLS = 200
const QUERY = { state: ['waiting', 'delayed', 'blocked', 'running', 'failed'], order: 'added', limit: 100 } as const
let keeper: Keeper
let queue: TaskQueue<AnyTasks>
let root: Root
/** The ids of the unfinished tasks, the oldest first. */
const ids: string[] = []

/** Times a listing and checks it. A block is the time between two ticks of a 4 ms timer. */
async function timeList(name: string, list: () => Promise<readonly { readonly id: string }[]>): Promise<Figures> {
  const began = performance.now()
  let last = began
  let longest = 0
  const tick = (): void => {
    longest = Math.max(longest, performance.now() - last)
    last = performance.now()
  }
  const timer = setInterval(tick, 4)
  const tasks = await list().finally(() => clearInterval(timer))
  tick()
  if (tasks.map(({ id }) => id).join() !== ids.slice(0, QUERY.limit).join()) throw new Error('The list is wrong.')
  return { [`${name}, ms`]: last - began, [`${name}, longest block, ms`]: longest }
}

/** Returns the mean time of a call, for tasks that wait behind others. */
async function timeCalls(call: (task: TaskHandle<unknown>) => Promise<boolean>): Promise<number> {
  const began = performance.now()
  for (const id of ids.slice(-CALLS)) if (!(await call(queue.handle('send', id)))) throw new Error('A call is wrong.')
  return (performance.now() - began) / CALLS
}

function Row({ id }: { readonly id: string }) {
  return createElement('p', null, useTask(queue, id).report?.reasonCode ?? 'loading')
}

function Outbox() {
  const { tasks } = useTasks(queue, QUERY)
  const rows = ids.slice(-ROWS).map((id) => createElement(Row, { key: id, id }))
  return createElement('div', null, tasks.length || 'loading', rows)
}

function Documents() {
  const { jobs } = useJobs<string>(queue)
  return jobs.map(({ job, progress }) => createElement('p', { key: job.id }, `${job.meta}: ${progress.open}`))
}

async function progressByWatch() {
  for await (const jobs of queue.watchJobs()) return jobs.map(({ progress }) => progress)
  return []
}

const progressByCalls = async () => Promise.all((await queue.jobs()).map((job) => job.progress()))

window.listBench = {
  async fillJobs(count) {
    keeper = await Keeper.open({ ensemble: 'list' })
    queue = keeper.queue('documents')
    const add = async (n: number) => (await queue.map('read', PAGES, { meta: `document ${n}` })).added
    for (let from = 0; from < count; from += JOBS_TOGETHER)
      await Promise.all(Array.from({ length: JOBS_TOGETHER }, (_, n) => add(from + n)))
  },
  async listJobs(way, count) {
    const began = performance.now()
    const list = await (way === 'watchJobs' ? progressByWatch() : progressByCalls())
    if (list.length !== count || list.some(({ open }) => open !== PAGES.length)) throw new Error('The list is wrong.')
    return performance.now() - began
  },
  async showJobs() {
    const element = document.body.appendChild(document.createElement('div'))
    createRoot(element).render(createElement(KeeperProvider, { keeper }, createElement(Documents)))
    while (element.childElementCount === 0) await new Promise((next) => setTimeout(next, 50))
  },
  async fill(count) {
    keeper = await Keeper.open({ ensemble: 'list' })
    queue = keeper.queue('outbox')
    await queue.configure({ eachGroup: { ordered: true } })
    while (ids.length < count) {
      const adding = Array.from({ length: ADDED_TOGETHER }, (_, n) =>
        queue.add('send', { text: 'a change' }, { group: `doc ${n % GROUPS}` }),
      )
      ids.push(...(await Promise.all(adding)).map(({ id }) => id))
    }
  },
  async list() {
    const listOnce = async () => {
      const tasks = []
      for await (const task of queue.tasks(QUERY)) tasks.push(task)
      return tasks
    }
    const first = await timeList('first list', listOnce)
    const second = await timeList('second list', listOnce)
    const lists = queue.watchTasks(QUERY)
    const next = async () => (await lists.next()).value ?? []
    await next()
    const cancel = () => queue.handle('send', ids.shift() ?? '').cancel()
    const update = await timeList('watchTasks after a cancel', () => cancel().then(next))
    await lists.return()
    return { ...first, ...second, ...update }
  },
  async show() {
    const element = document.body.appendChild(document.createElement('div'))
    root = createRoot(element)
    root.render(createElement(KeeperProvider, { keeper }, createElement(Outbox)))
    while (!/^\d+(group-order)+$/.test(element.textContent ?? '')) await new Promise((next) => setTimeout(next, 50))
  },
  async call() {
    root.unmount()
    const report = await timeCalls(async (task) => (await task.report()).reasonCode === 'group-order')
    return { 'report(), ms': report, 'delete(), ms': await timeCalls((task) => task.delete()) }
  },
}
