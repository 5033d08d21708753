import { deepEqual, equal, ok } from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Keeper } from '../../../src/index.ts'
import { builtPackage } from '../../fixtures/prebuilt.ts'
import type { Report } from '../../fixtures/report.ts'
import { startThreeServers } from '../../fixtures/zookeeper-servers.ts'

const TASKS = 1000
const PATIENCE_MS = 120_000

interface Cluster {
  readonly keeper: Keeper
  /** The first of them runs the dispatcher. */
  readonly workers: readonly ChildProcess[]
  readonly leader: ChildProcess
}

/** Calls `use` with four processes that work on three ZooKeeper servers, and a fifth client. */
export async function withFourProcesses<T>(use: (cluster: Cluster) => Promise<T>): Promise<T> {
  const { Keeper, nodeHost } = await builtPackage()
  const { servers, clientPorts, roles, stop } = await startThreeServers()
  const server = clientPorts.map((port) => `127.0.0.1:${port}`).join()
  const workers: ChildProcess[] = []
  try {
    while (workers.length < 4) {
      const worker = fork(new URL('./node-worker.ts', import.meta.url), [server])
      workers.push(worker)
      await once(worker, 'message', { signal: AbortSignal.timeout(PATIENCE_MS) })
    }
    const keeper = await Keeper.open({ ensemble: 'app', server, sessionTimeout: 40_000, host: await nodeHost() })
    const leader = servers[roles.indexOf('leader')] as ChildProcess
    return await use({ keeper, workers, leader }).finally(() => keeper.close())
  } finally {
    for (const worker of workers) worker.kill('SIGKILL')
    await stop()
  }
}

export const nodeKeepers = (report: Report): Promise<void> =>
  report.check(`four processes complete ${TASKS} tasks once each, while one and the leading server are killed`, () =>
    withFourProcesses(async ({ keeper, workers, leader }) => {
      const receipts = async (): Promise<readonly string[]> => (await keeper.getChildren('/receipts')).children
      const queue = keeper.queue('work')
      await keeper.create('/receipts')
      await queue.configure({ keep: 2 * TASKS })
      await queue.pause()
      const tasks = await queue.addAll(Array.from({ length: TASKS }, (_, input) => ({ name: 'receipt', input })))
      await queue.resume()
      const signal = AbortSignal.timeout(PATIENCE_MS)
      let before: readonly string[] = []
      while (new Set(before.map((name) => name.split('-')[1])).size < workers.length) {
        await sleep(50, undefined, { signal })
        before = await receipts()
      }
      leader.kill('SIGKILL')
      workers[0]?.kill('SIGKILL')
      ok(before.length < TASKS, 'the tasks have ended before the faults')
      const results = await Promise.all(tasks.map((task) => task.result({ timeout: PATIENCE_MS })))
      for (const [input, name] of results.entries()) equal(Number.parseInt(String(name), 10), input)
      await keeper.sync()
      deepEqual(await receipts(), results.sort())
    }),
  )
