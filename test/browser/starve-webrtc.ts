import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import type { Browser } from '@playwright/test'

/**
 * Keeps the WebRTC threads of the browser's pages from running for the next `ms` milliseconds, as a
 * busy machine may. It pins them to one core, and occupies that core with a real-time process.
 * That needs Linux and the right to use real-time priority. Without them, it only prints a notice.
 */
export async function starveWebRtc(browser: Browser, ms: number): Promise<void> {
  if (spawnSync('chrt', ['--fifo', '1', 'true']).status !== 0)
    return console.log('The WebRTC threads are not starved, because `chrt --fifo` does not work here.')
  const session = await browser.newBrowserCDPSession()
  const { processInfo } = await session.send('SystemInfo.getProcessInfo')
  await session.detach()
  const threads = processInfo.filter(({ type }) => type === 'renderer').flatMap(({ id }) => webRtcThreadsOf(id))
  if (threads.length === 0) throw new Error('No renderer has a thread whose name begins with "WebRTC".')
  const core = /Cpus_allowed_list:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0'
  for (const thread of threads) execFileSync('taskset', ['--pid', '--cpu-list', core, thread])
  const spin = `console.log('spinning'); for (const end = Date.now() + ${ms}; Date.now() < end; );`
  const hog = spawn('taskset', ['--cpu-list', core, 'chrt', '--fifo', '1', process.execPath, '--eval', spin])
  await once(hog.stdout, 'data')
}

function webRtcThreadsOf(pid: number): string[] {
  const nameOf = (thread: string): string =>
    orIfEnded(() => readFileSync(`/proc/${pid}/task/${thread}/comm`, 'utf8'), '')
  return orIfEnded(() => readdirSync(`/proc/${pid}/task`), []).filter((thread) => nameOf(thread).startsWith('WebRTC'))
}

/** Returns `fallback` if the process or thread whose files `read` needs has ended meanwhile. */
function orIfEnded<T>(read: () => T, fallback: T): T {
  try {
    return read()
  } catch {
    return fallback
  }
}
