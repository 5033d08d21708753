import type { Release } from '../../fixtures/releases/releases.ts'
import { DEFAULTS } from './options/defaults.ts'
import { HOLDS } from './options/holds.ts'
import { JOBS } from './options/jobs.ts'
import type { Case } from './options/parts.ts'
import { QUEUES } from './options/queues.ts'
import { RANGES } from './options/ranges.ts'
import { TASKS } from './options/tasks.ts'
import { VALUES } from './options/values.ts'
import { WAITING } from './options/waits.ts'
import { WORKERS } from './options/workers.ts'

/** The fixed programs, by their file in options/. */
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

/** Compares two versions such as `0.9` and `0.10`. */
export const isBefore = (one: string, other: string): boolean => one.localeCompare(other, 'en', { numeric: true }) < 0

export const runsOn = (release: Release, { since }: Case): boolean => since === undefined || !isBefore(release, since)
