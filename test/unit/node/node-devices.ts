// Keepers in Node with real folders, sockets and child processes. All of them end with their test.
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, vi } from 'vitest'
import { Keeper, type KeeperOpenOptions } from '../../../src/index.ts'
import { type NodeHostOptions, nodeHost, processes, SignalServer } from '../../../src/node/index.ts'

export const PATIENCE = { timeout: 60_000 }
export const HANDLERS = new URL('./process-handlers.ts', import.meta.url)
export const children = processes(HANDLERS)

export function folder(): string {
  const path = mkdtempSync(join(tmpdir(), 'tabkeeper-test-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true, maxRetries: 5 }))
  return path
}

export function closedLater<T extends { close(): Promise<void> }>(thing: T): T {
  onTestFinished(() => thing.close(), PATIENCE.timeout)
  return thing
}

/** Starts a signaling server that stores logs, and returns the options of a group that uses it. */
export async function group(): Promise<{ signaling: string[]; secret: Uint8Array }> {
  const server = closedLater(
    await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder(), firstStart: true }),
  )
  return { signaling: [`ws://127.0.0.1:${server.address.port}`], secret: new Uint8Array(32).fill(7) }
}

/** Opens a keeper, by default in a new folder. A string is an invitation. */
export async function device(
  how: Partial<KeeperOpenOptions> | string = {},
  terms: NodeHostOptions = {},
): Promise<Keeper> {
  const own = { host: await nodeHost({ data: folder(), webRtc: false, ...terms }), onNotice: () => undefined }
  return closedLater(
    await (typeof how === 'string' ? Keeper.join(how, own) : Keeper.open({ ensemble: 'home', ...own, ...how })),
  )
}

/** Waits until the handler `hang` has written its report. */
export const hanging = (report: string): Promise<[path: string, ...pids: number[]]> =>
  vi.waitFor(() => JSON.parse(readFileSync(report, 'utf8')), PATIENCE)

/** A zombie counts as ended, because a container may have no process that reaps orphans. */
function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return !existsSync('/proc/self') || !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

export async function untilEnded(pids: readonly number[]): Promise<void> {
  await expect.poll(() => pids.filter(isRunning), PATIENCE).toEqual([])
}
