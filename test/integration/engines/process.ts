import { readdirSync, readFileSync } from 'node:fs'
import type { Tab } from './browser.ts'

interface Stat {
  readonly parent: number
  /** Processor time, in hundredths of a second. */
  readonly busy: number
}

/** All processes that this one has started, and those that these have started. */
function descendants(): ReadonlyMap<number, Stat> {
  const all = new Map<number, Stat>()
  for (const name of readdirSync('/proc').filter((one) => /^\d+$/.test(one)))
    try {
      // The name, in brackets, may hold anything. See proc(5).
      const [, fields = ''] = /.*\) (.*)/s.exec(readFileSync(`/proc/${name}/stat`, 'utf8')) ?? []
      const [, parent, , , , , , , , , , user, system] = fields.split(' ').map(Number)
      all.set(Number(name), { parent: parent ?? 0, busy: (user ?? 0) + (system ?? 0) })
    } catch {
      // It has ended meanwhile.
    }
  const isOurs = (pid: number): boolean => pid === process.pid || (all.has(pid) && isOurs(all.get(pid)?.parent ?? 0))
  return new Map([...all].filter(([pid]) => pid !== process.pid && isOurs(pid)))
}

/**
 * The process in which a tab's page runs. No browser tells it, so the page computes for a moment,
 * and its process is the one that was busy.
 */
export async function processOf(tab: Tab): Promise<number> {
  const before = descendants()
  await tab.run('(() => { for (const end = performance.now() + 500; performance.now() < end; ); })()')
  const [[pid] = [0]] = [...descendants()]
    .map(([one, { busy }]) => [one, busy - (before.get(one)?.busy ?? 0)] as const)
    .sort(([, a], [, b]) => b - a)
  return pid
}
