import { resolve } from 'node:path'
import { THIS_CHECKOUT } from '../test/browser/site.ts'
import { type Contender, contest } from './contest.ts'
import { openTabs } from './ensemble.ts'
import { ratiosOf, tableOf } from './report.ts'
import { WORKLOADS } from './workload.ts'

/** Differences of a few percent need more rounds than the other benchmarks. */
const ROUNDS = 15

/**
 * Compares the writes of three tabs with those of another checkout, in alternating rounds. That
 * shows what an optimization gains: `npm run bench -- against DIR`.
 */
export async function benchAgainst(): Promise<void> {
  const folder = process.argv[3]
  if (folder === undefined) throw new Error('Name the folder of another checkout: npm run bench -- against DIR')
  const [ours, theirs] = await Promise.all([openTabs(THIS_CHECKOUT), openTabs(resolve(folder))])
  const contenders: readonly Contender[] = [ours, { ...theirs, name: 'the other checkout' }]
  try {
    const workloads = WORKLOADS.slice(0, 2).map((one) => ({ ...one, warmUpMs: 300, measureMs: 1500 }))
    const [own = [], others = []] = await contest(contenders, workloads, ROUNDS)
    console.log([tableOf([...own, ...others]), ...ratiosOf(own, others)].join('\n'))
  } finally {
    for (const contender of contenders) await contender.stop()
  }
}
