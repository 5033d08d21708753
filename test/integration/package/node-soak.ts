// Runs 50,000 small tasks and 2,000 with files through `tabkeeper work`, and checks that its heaps,
// descriptors and folders are level in the second half. It needs Linux. `SOAK_SCALE=0.5` runs half
// as many. In much shorter runs the heap still grows, because a replica's history is not yet full.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { builtPackage } from '../../fixtures/prebuilt.ts'

const SCALE = Number(process.env['SOAK_SCALE'] ?? 1)
const ROUNDS = 10
const SMALL_EACH_ROUND = Math.ceil((50_000 * SCALE) / ROUNDS)
const FILES_EACH_ROUND = Math.ceil((2000 * SCALE) / ROUNDS)
const FILE_BYTES = 20_000
/** How many finished tasks the queue keeps. */
const KEEP = 20
/** How long a round may take, in milliseconds. */
const ROUND_WITHIN = 600_000
const LIB = new URL('../../../lib/', import.meta.url)

const HANDLERS = `import { copyFileSync, openAsBlob } from 'node:fs'
import { serveTasks } from '${LIB}index.js'
import { pathOf, tempPath } from '${LIB}node.js'
serveTasks({
  double: (n) => 2 * n,
  async copy(file, context) {
    const output = tempPath(context)
    copyFileSync(await pathOf(file, context), output)
    return openAsBlob(output)
  },
})`
/** The command and its child load this. On a signal, they collect garbage and report their memory. */
const PROBE = `import { renameSync, writeFileSync } from 'node:fs'
process.on('SIGUSR2', async () => {
  for (let n = 0; n < 3; n++) await new Promise((resolve) => setTimeout(resolve, 20, gc()))
  const { heapUsed, external } = process.memoryUsage()
  writeFileSync(process.pid + '.new', String(heapUsed + external))
  renameSync(process.pid + '.new', process.pid + '.heap')
})`

/**
 * How much each figure may grow within the second half. Logs are cut only from time to time, and
 * files are collected with a delay, so the lowest values of two stretches are compared.
 */
const GROWTH_MAX = {
  heapKb: 3000,
  childHeapKb: 500,
  descriptors: 4,
  childDescriptors: 0,
  dataKb: 16_000,
  storedFiles: 2 * FILES_EACH_ROUND,
  tempEntries: 0,
}
type Sample = typeof GROWTH_MAX

const below = (folder: string): string[] => readdirSync(folder, { recursive: true, encoding: 'utf8' })
const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0

async function sample(pid: number, folder: string): Promise<Sample> {
  const heapOf = async (id: number): Promise<number> => {
    const path = join(folder, `${id}.heap`)
    rmSync(path, { force: true })
    process.kill(id, 'SIGUSR2')
    for (const signal = AbortSignal.timeout(60_000); !existsSync(path);) await sleep(50, null, { signal })
    return Math.round(Number(readFileSync(path, 'utf8')) / 1000)
  }
  const [child, ...more] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number)
  ok(child, 'the command has no child')
  deepEqual(more, [], 'one slot has several children')
  const data = join(folder, 'worker')
  return {
    heapKb: await heapOf(pid),
    childHeapKb: await heapOf(child),
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
    childDescriptors: readdirSync(`/proc/${child}/fd`).length,
    dataKb: Math.round(below(data).reduce((sum, name) => sum + sizeOf(join(data, name)), 0) / 1000),
    storedFiles: readdirSync(join(data, 'files')).length,
    tempEntries: below(join(folder, 'tmp')).length,
  }
}

/** Calls `act` for the numbers below `count`, with at most `width` calls in flight. */
async function repeat(count: number, width: number, act: (n: number) => Promise<void>): Promise<void> {
  let next = 0
  const lane = async (): Promise<void> => {
    while (next < count) await act(next++)
  }
  await Promise.all(Array.from({ length: width }, lane))
}

function checkLevel(samples: readonly Sample[]): void {
  for (const figure of Object.keys(GROWTH_MAX) as (keyof Sample)[]) {
    const least = (from: number, to: number): number => Math.min(...samples.slice(from, to).map((one) => one[figure]))
    const growth = least(ROUNDS - 3, ROUNDS) - least(ROUNDS / 2 - 1, ROUNDS - 3)
    ok(growth <= GROWTH_MAX[figure], `${figure} has grown by ${growth} in the second half`)
  }
}

export async function soakWorker(folder: string): Promise<void> {
  const { Keeper, nodeHost, SignalServer } = await builtPackage()
  mkdirSync(join(folder, 'tmp'), { recursive: true })
  writeFileSync(join(folder, 'handlers.mjs'), HANDLERS)
  writeFileSync(join(folder, 'probe.mjs'), PROBE)
  const listen = { host: '127.0.0.1', port: 0 }
  const server = await SignalServer.start({ listen, keep: join(folder, 'kept'), firstStart: true })
  const keeper = await Keeper.open({
    ensemble: 'soak',
    create: 'always',
    secret: new Uint8Array(randomBytes(32)),
    signaling: [`ws://127.0.0.1:${server.address.port}`],
    host: await nodeHost({ data: join(folder, 'producer'), webRtc: false }),
  })
  const queue = keeper.queue('q')
  await queue.configure({ keep: KEEP })
  const env = {
    ...process.env,
    TABKEEPER_LINK: await keeper.invitation(),
    TMPDIR: join(folder, 'tmp'),
    NODE_OPTIONS: `--expose-gc --import ${pathToFileURL(join(folder, 'probe.mjs'))}`,
  }
  const args = [
    fileURLToPath(new URL('cli.js', LIB)),
    'work',
    'handlers.mjs',
    '--queue=q',
    '--data=worker',
    '--slots=1',
  ]
  const worker = spawn(process.execPath, args, { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit'] })
  const exit = once(worker, 'exit')
  worker.stdout.resume()
  const samples: Sample[] = []
  try {
    for (let round = 1; round <= ROUNDS; round++) {
      const wait = { timeout: ROUND_WITHIN }
      await repeat(FILES_EACH_ROUND, 4, async () => {
        const bytes = randomBytes(FILE_BYTES)
        const copy = (await (await queue.add('copy', new Blob([bytes]))).result(wait)) as Blob
        ok(bytes.equals(new Uint8Array(await copy.arrayBuffer())))
      })
      await repeat(SMALL_EACH_ROUND, KEEP, async (n) => equal(await (await queue.add('double', n)).result(wait), 2 * n))
      samples.push(await sample(worker.pid ?? 0, folder))
      console.log(`round ${round}: ${JSON.stringify(samples.at(-1))}`)
    }
  } finally {
    worker.kill('SIGTERM')
    await exit
    await keeper.close()
    await server.close()
  }
  deepEqual(await exit, [0, null])
  deepEqual(below(join(folder, 'tmp')), [])
  checkLevel(samples)
}
