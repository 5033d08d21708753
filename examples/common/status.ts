// Turns the progress of a tool's jobs into sentences for the user.
import type { JobProgress } from 'tabkeeper'
import type { Words } from './tool.ts'

export type Totals = Pick<JobProgress, 'total' | 'open' | 'done' | 'failed' | 'onlyHere' | 'inputs' | 'by'>

/** Adds up the jobs. `total` also counts the items that are not stored yet. */
export function totalsOf(jobs: readonly JobProgress[], total: number): Totals {
  const sum = (key: 'open' | 'done' | 'failed' | 'onlyHere') => jobs.reduce((all, job) => all + job[key], 0)
  const isAdding = jobs.some(({ inputs }) => inputs === 'adding')
  const open = sum('open')
  const done = sum('done')
  const failed = sum('failed')
  const missing = total - open - done - failed
  return {
    total,
    open: isAdding ? open + missing : open,
    done,
    failed,
    onlyHere: sum('onlyHere'),
    inputs: isAdding ? 'adding' : missing > 0 ? 'incomplete' : 'stored',
    by: jobs.flatMap(({ by }) => by),
  }
}

export const count = (n: number, noun: string): string => `${n} ${noun}${n === 1 ? '' : 's'}`

export interface Situation {
  readonly isAdding: boolean
  readonly isWorking: boolean
  /** Whether another of the user's devices is connected. Volunteers store nothing. */
  readonly hasOthers: boolean
  /** Whether any of the user's own devices works. */
  readonly isAnyWorking: boolean
}

/** Returns whether this page may close, as advice. */
export function closingAdvice(
  { inputs, open, onlyHere }: Totals,
  here: Situation,
  { item, doing, toggle }: Words,
): string {
  if (here.isAdding) return `Keep this page open until all ${item}s are stored.`
  if (inputs === 'adding') return `Another page is still adding ${item}s. Keep both open.`
  if (inputs === 'incomplete') return `Some ${item}s are not stored.`
  const stored = 'All are stored, so you can reload.'
  if (!here.hasOthers && open > 0) return `${stored} If you close this page, ${doing} pauses until you return.`
  if (!here.hasOthers) return `${stored} You can also close this page and download later.`
  // A device that works can have the only copy of another result at any moment.
  if (open > 0 && here.isWorking) return `${stored} Before you close this page, turn off “${toggle}”.`
  if (onlyHere > 0) return `${stored} Keep this page open while it sends ${count(onlyHere, item)} to another device.`
  return `${stored} You can close this page: your other devices have everything.`
}

/** How many items had ended at a time, in milliseconds. */
export interface Sample {
  readonly at: number
  readonly ended: number
}

/** Extrapolates the rate between the first and the last sample. */
export function timeLeft(samples: readonly Sample[], open: number, item: string): string {
  const first = samples[0]
  const last = samples.at(-1)
  if (!first || !last || last.ended <= first.ended) return `Waiting for the next ${item}…`
  const seconds = (open * (last.at - first.at)) / (last.ended - first.ended) / 1000
  if (seconds <= 55) return `About ${5 * Math.ceil(seconds / 5)} seconds left`
  if (seconds < 5400) return `About ${count(Math.round(seconds / 60), 'minute')} left`
  return `About ${Math.round(seconds / 1800) / 2} hours left`
}

/** The library's messages are written for developers. Other notices need no action by the user. */
export const NOTICES: Readonly<Record<string, string>> = {
  NoQuorum: 'Waiting for the server or your other devices. Check the connection.',
  FounderNeeded: 'Waiting for the device that invited you. Is its page still open?',
  NoPath: 'Another device cannot be reached. Try connecting both to the same network.',
  DeviceFull: 'One of your devices is out of space.',
  StorageFailed: 'This browser cannot store files. Free some space or allow site data, then reload.',
  ChangeUnfinished: 'Removing your other devices was interrupted. Please try again.',
  Incompatible: 'Reload this page on your other devices.',
  WorkerFailed: 'Reload this page to continue.',
}
