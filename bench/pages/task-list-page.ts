import { type AnyTasks, Keeper, type TaskQueue } from '../../src/index.ts'

interface Timing {
  readonly ms: number
  readonly 'longest block, ms': number
}

declare global {
  interface Window {
    listBench: { fill(count: number): Promise<void>; run(): Promise<Record<string, Timing>> }
  }
}

const GROUPS = 1000
const QUERY = { state: ['waiting', 'delayed', 'blocked', 'running', 'failed'], order: 'added', limit: 100 } as const
let queue: TaskQueue<AnyTasks>
/** The ids of the unfinished tasks, the oldest first. */
const ids: string[] = []

/** Times a listing and checks it. A block is the time between two ticks of a 4 ms timer. */
async function measure(list: () => Promise<readonly { readonly id: string }[]>): Promise<Timing> {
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
  return { ms: Math.round(last - began), 'longest block, ms': Math.round(longest) }
}

window.listBench = {
  async fill(count) {
    queue = (await Keeper.open({ ensemble: 'list' })).queue('outbox')
    await queue.configure({ eachGroup: { ordered: true } })
    while (ids.length < count) {
      const adding = Array.from({ length: GROUPS }, (_, n) =>
        queue.add('send', { text: 'a change' }, { group: `doc ${n}` }),
      )
      ids.push(...(await Promise.all(adding)).map(({ id }) => id))
    }
  },
  async run() {
    const once = await measure(async () => {
      const tasks = []
      for await (const task of queue.tasks(QUERY)) tasks.push(task)
      return tasks
    })
    const lists = queue.watchTasks(QUERY)
    const next = async () => (await lists.next()).value ?? []
    const first = await measure(next)
    const update = await measure(() =>
      queue
        .handle('send', ids.shift() ?? '')
        .cancel()
        .then(next),
    )
    await lists.return()
    return { tasks: once, 'watchTasks, first list': first, 'watchTasks, after a cancel': update }
  },
}
