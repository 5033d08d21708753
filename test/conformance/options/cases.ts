import { DEFAULTS } from './cases/defaults.ts'
import { HOLDS } from './cases/holds.ts'
import { JOBS } from './cases/jobs.ts'
import type { Case } from './cases/parts.ts'
import { QUEUES } from './cases/queues.ts'
import { RANGES } from './cases/ranges.ts'
import { TASKS } from './cases/tasks.ts'
import { VALUES } from './cases/values.ts'
import { WAITING } from './cases/waits.ts'
import { WORKERS } from './cases/workers.ts'

/** The fixed programs, by their file in cases/. */
const DECLARED = {
  tasks: TASKS,
  workers: WORKERS,
  queues: QUEUES,
  jobs: JOBS,
  waits: WAITING,
  holds: HOLDS,
  values: VALUES,
  ranges: RANGES,
  defaults: DEFAULTS,
} satisfies Record<string, readonly Case[]>

/** Several declarations may share a run, such as that of the defaults. */
const distinct = (cases: readonly Case[]): Case[] =>
  cases.filter((one, at) => one.option !== undefined || cases.findIndex(({ name }) => name === one.name) === at)

export const CASES = Object.fromEntries(Object.entries(DECLARED).map(([file, cases]) => [file, distinct(cases)]))
export const ALL_CASES: readonly Case[] = Object.values(CASES).flat()
