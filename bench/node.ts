// A keeper in Node beside BullMQ with fsync, and the memory that a large file needs.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, openAsBlob, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Keeper } from '../src/index.ts'
import { buildPackage, builtPackage } from '../test/fixtures/prebuilt.ts'
import { withFourProcesses } from '../test/integration/zookeeper/node-keepers.ts'
import { startBullMq } from './bullmq.ts'
import { machine, median } from './report.ts'
import { loadName, measureTasks, type NoopQueue, noopItems } from './task-load.ts'
import { installed } from './zookeeper.ts'

const ROUNDS = 5
const MIB = 1024 * 1024

function noopQueue(keeper: Keeper): NoopQueue {
  const queue = keeper.queue('work')
  return {
    one: async () => void (await (await queue.add('noop', 0)).result()),
    many: async (count) => (await queue.addAll(noopItems(count))).map(async (task) => void (await task.result())),
    transactions: async () => null,
  }
}

/** The contenders take turns, so that a change of the machine's load affects both. */
async function compare(name: string, keeper: Keeper, workers: number): Promise<void> {
  const bull = await startBullMq(workers, 64 / workers, 'always')
  const spread = (rates: readonly number[]): string =>
    `${median(rates)} (${Math.min(...rates)} to ${Math.max(...rates)})`
  try {
    for (const count of [64, 1]) {
      const load = { kind: 'each', count, warmUpMs: count === 1 ? 200 : 1000, measureMs: 1500 } as const
      const ours: number[] = []
      const theirs: number[] = []
      for (let round = 0; round < ROUNDS; round++) {
        ours.push(Math.round((await measureTasks(noopQueue(keeper), load)).opsPerSecond))
        if (bull !== null) theirs.push(Math.round((await measureTasks(bull.queue, load)).opsPerSecond))
      }
      const ratio = (median(ours) / median(theirs)).toFixed(2)
      const other = bull === null ? 'redis-server is missing' : `${bull.version} ${spread(theirs)}; ratio ${ratio}`
      console.log(`${name}, ${loadName(load)}: ${spread(ours)} tasks/s; ${other}`)
    }
  } finally {
    await bull?.stop()
  }
}

/** Sends 1 GiB through the store to a child process, which returns a copy of it. */
async function largeFile(keeper: Keeper, path: string): Promise<void> {
  const { processes } = await builtPackage()
  const queue = keeper.queue<{ copy: { in: Blob; out: Blob }; peak: { in: null; out: number } }>('files')
  const worker = await queue.worker(processes(new URL('./node-handlers.ts', import.meta.url)))
  const peakOfChild = async (): Promise<number> => (await queue.add('peak', null)).result()
  const piece = randomBytes(MIB)
  await writeFile(path, Array(1024).fill(piece))
  const childBefore = await peakOfChild()
  const before = process.memoryUsage.rss()
  const began = performance.now()
  const copy = await (await queue.add('copy', await openAsBlob(path))).result()
  const seconds = ((performance.now() - began) / 1000).toFixed(1)
  const parent = Math.round((1024 * process.resourceUsage().maxRSS - before) / 1e6)
  const child = Math.round(((await peakOfChild()) - childBefore) / 1e6)
  if (copy.size !== 1024 * MIB || !piece.equals(new Uint8Array(await copy.slice(-MIB).arrayBuffer())))
    throw new Error('The copy differs.')
  console.log(
    `1 GiB to a child and back: ${seconds} s; peak memory +${parent} MB in the keeper, +${child} MB in the child`,
  )
  await worker.close()
}

/** `npm run bench -- node file alone zookeeper` selects parts. */
export async function benchNode(): Promise<void> {
  const isWanted = (part: string): boolean => process.argv.length <= 3 || process.argv.includes(part)
  await buildPackage()
  const { Keeper, nodeHost } = await builtPackage()
  const load = loadavg()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const keeper = await Keeper.open({ ensemble: 'bench', host: await nodeHost({ data: join(folder, 'data') }) })
  try {
    // This comes first, because the peak of the memory covers the whole life of the process.
    if (isWanted('file')) await largeFile(keeper, join(folder, 'large'))
    await keeper.queue('work').worker({ noop: (input) => input }, { slots: 64 })
    if (isWanted('alone')) await compare('one process on its folder', keeper, 1)
  } finally {
    await keeper.close()
    rmSync(folder, { recursive: true, force: true })
  }
  if (isWanted('zookeeper') && installed())
    await withFourProcesses((cluster) => compare('four processes on three ZooKeeper servers', cluster.keeper, 4))
  console.log(machine(load, []))
}
