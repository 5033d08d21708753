// Divides the stages among the jobs of the GitHub workflow. The workflow imports this file before
// it has installed anything, so this file and the table must import no package.
import { type Need, type Stage, selectStages, type Tier } from './table.ts'

/** One entry of the workflow's matrix. Its lists are separated by spaces. */
export interface Job {
  readonly tier: Tier
  readonly name: string
  readonly stages: string
  /** The arguments of `.ci/install`. */
  readonly groups: string
  /** True if a stage creates namespaces, which an ordinary container forbids. */
  readonly isPrivileged: boolean
}

/** WebKit's sandbox creates namespaces too. */
const PRIVILEGED: readonly Need[] = ['network', 'unshare', 'webkit']

/** Returns the name of the one job that runs this stage. Stages with similar needs share a job. */
function jobOf({ name, tier, command, runner, needs = [] }: Stage): string {
  const needsAny = (...some: Need[]): boolean => some.some((need) => needs.includes(need))
  if (runner === 'playwright') return 'browser'
  if (needsAny('postgres', 'zookeeper')) return 'servers'
  if (needsAny('firefox', 'webkit', 'network')) return 'engines'
  if (command.includes('sim') || command.includes('fuzz')) {
    // The nightly seeds take three of the six hours that GitHub allows a job.
    return tier === 'nightly' && !command.includes('--profile') ? 'exploration' : 'simulation'
  }
  if (runner === 'vitest' || ['types', 'lint', 'knip'].includes(name)) return 'unit'
  return 'integration'
}

/** Returns the jobs that together run each stage of this tier once. */
export function jobsOf(tier: Tier): readonly Job[] {
  const all = selectStages(tier, [])
  return [...new Set(all.map(jobOf))].map((name) => {
    const stages = all.filter((stage) => jobOf(stage) === name)
    const needs = [...new Set(stages.flatMap((stage) => stage.needs ?? []))].sort()
    return {
      tier,
      name,
      stages: stages.map((stage) => stage.name).join(' '),
      groups: ['npm', ...needs].join(' '),
      isPrivileged: needs.some((need) => PRIVILEGED.includes(need)),
    }
  })
}
