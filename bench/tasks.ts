// Time runs from adding a task to its result. The tabs of one headless Chromium run 32 tasks at a
// time each. They have been open for a minute. Of three, a follower adds the tasks. BullMQ 6.7 uses
// Redis 7.0.15, with the producer and five workers of concurrency 32 in one Node process.
//
// The guarantees differ. A quorum of tabs stores a task before `add` resolves, and its completion
// before the result is returned. It runs at least once and completes exactly once. A job of BullMQ
// runs at least once, and a stalled run that has lost its lock cannot complete it.
//
// Without numbers of tabs, the command also measures a task's CPU time without browser and disk,
// and whether it grows while up to 100,000 tasks wait.
import { loadavg } from 'node:os'
import { type BullMq, type Fsync, startBullMq } from './bullmq.ts'
import { machine, middle, percentile } from './report.ts'
import { measureTaskCpu } from './task-cpu.ts'
import { type DepthSample, measureDepth } from './task-depth.ts'
import { loadName, measureTasks, TASK_LOADS, type TaskLoad, type TaskSample } from './task-load.ts'
import { openTaskTabs, type TaskTabs } from './task-tabs.ts'

const TABS = [1, 3, 5]
const ROUNDS = 3
/**
 * Runs at a time in each tab. BullMQ has as many workers as there are tabs at most, each with as
 * many slots.
 */
const SLOTS = 32
/** The first one promises what the tabs do. */
const FSYNCS: readonly Fsync[] = ['always', 'everysec']
const DEPTHS = [1_000, 10_000, 100_000]

const GUARANTEES = [
  'tabkeeper  An added task is on the disks of a majority of the voters (strict durability) before `add` resolves, and so is its end before its',
  '           result is given. It runs at least once and completes exactly once; no server, the tabs are everything.',
  'BullMQ     An added job is in the memory of one Redis. With `always` its append-only file is on the disk before each answer, as with the tabs;',
  '           with `everysec` a machine that fails may take a second of added and completed jobs with it. At least once: a job that stalls',
  '           runs again elsewhere, and the lock it lost keeps the first run from completing it.',
]

interface Row {
  readonly name: string
  readonly load: TaskLoad
  readonly rounds: TaskSample[]
}

/**
 * Compares tabs with BullMQ, for each number of tabs. The rounds alternate. Numbers after the
 * command choose other numbers of tabs, and leave out what does not depend on them. `--short`
 * runs only the handlers that wait, beside Redis with fsync.
 */
export async function benchTasks(): Promise<void> {
  const words = process.argv.slice(3)
  const isShort = words.includes('--short')
  const chosen = words.filter((word) => word !== '--short').map(Number)
  const load = loadavg()
  const bulls: (BullMq & { readonly name: string })[] = []
  for (const fsync of isShort ? FSYNCS.slice(0, 1) : FSYNCS) {
    const bull = await startBullMq(Math.max(...TABS), SLOTS, fsync)
    if (bull !== null) bulls.push({ ...bull, name: `BullMQ, ${fsync}` })
  }
  if (bulls.length === 0) {
    console.log(
      'redis-server is not installed here (Debian: apt-get install redis-server), so nothing is compared with BullMQ.',
    )
  }
  let tabs: TaskTabs | null = null
  try {
    tabs = await openTaskTabs(SLOTS)
    for (const count of chosen.length > 0 ? chosen : TABS) {
      await tabs.grow(count)
      for (const one of TASK_LOADS.filter(({ handlerMs }) => !isShort || handlerMs !== 0)) {
        const ours: Row = { name: `${count} ${count === 1 ? 'tab' : 'tabs'}`, load: one, rounds: [] }
        const theirs = bulls.map(({ name }): Row => ({ name, load: one, rounds: [] }))
        for (let round = 0; round < ROUNDS; round++) {
          ours.rounds.push(await tabs.run(one))
          for (const [i, { queue }] of bulls.entries()) theirs[i]?.rounds.push(await measureTasks(queue, one))
        }
        print(ours, theirs)
      }
    }
    console.log(machine(load, [tabs.version, ...bulls.slice(0, 1).map(({ version }) => version)]))
    for (const line of GUARANTEES.slice(0, bulls.length > 0 ? GUARANTEES.length : 2)) console.log(line)
  } finally {
    await tabs?.stop()
    for (const bull of bulls) await bull.stop()
  }
  if (chosen.length === 0) await benchDepth()
}

const figure = (value: number): string => Math.round(value).toLocaleString('en-US').padStart(7)

function print(ours: Row, theirs: readonly Row[]): void {
  for (const { name, load, rounds } of [ours, ...theirs]) {
    const { opsPerSecond, latencies, transactionsPerTask, cpuMsPerCall } = middle(rounds) as TaskSample
    const times = [0.5, 0.95, 0.99].map((q) => `p${q * 100} ${percentile(latencies, q).toFixed(1)}`).join(', ')
    const each = transactionsPerTask === null ? '' : `, ${transactionsPerTask.toFixed(2)} transactions a task`
    const cpu = cpuMsPerCall == null ? '' : `, ${cpuMsPerCall.toFixed(2)} ms of CPU a task`
    console.log(
      `${name.padEnd(16)} ${loadName(load).padEnd(18)} ${figure(opsPerSecond)} tasks/s, ${times} ms${each}${cpu}`,
    )
  }
  for (const { name, rounds } of theirs) {
    const ratio = middle(ours.rounds).opsPerSecond / middle(rounds).opsPerSecond
    console.log(`${'ratio'.padEnd(16)} ${loadName(ours.load)}: ${ratio.toFixed(2)} times ${name}`)
  }
}

/** Measures what the length of the queue costs, and then the CPU time of a task, all in memory. */
async function benchDepth(): Promise<void> {
  const samples: DepthSample[] = []
  await measureDepth(DEPTHS[0] ?? 0)
  for (const depth of DEPTHS) {
    const sample = await measureDepth(depth)
    samples.push(sample)
    console.log(
      `depth ${figure(depth)} ${figure(sample.addsPerCpuSecond)} adds, ${figure(sample.runsPerCpuSecond)} runs a CPU second (one thread, in memory)`,
    )
  }
  console.log(`one thread with three replicas: ${figure(await measureTaskCpu(8_000))} µs of CPU a task`)
  const [first] = samples
  const last = samples.at(-1)
  if (first && last) {
    console.log(`deepest over shallowest: ${(last.runsPerCpuSecond / first.runsPerCpuSecond).toFixed(2)} of the runs`)
  }
}
