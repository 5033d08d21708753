import { FILES } from '../files/records.ts'
import type { QueueContext } from './queue-context.ts'

/**
 * What one reading of reports has depended on, besides the znodes of its queue. The code that
 * builds a report records it, so that a watcher knows when to read again.
 */
export class ReportBasis {
  /** The milliseconds until time alone changes a report. */
  validFor: number = Number.POSITIVE_INFINITY
  /** The roots of the other subtrees that were read. */
  readonly roots: Set<string> = new Set()
  /** Of the files' znodes, only these matter. */
  readonly files: Set<string> = new Set()
  /** The records of the waiting tasks, whose reason changes if this page awaits their result. */
  readonly waiting: Set<string> = new Set()
  /** Aborts when the reading is obsolete. If it has used the index, that is kept until then. */
  readonly inUse: AbortController = new AbortController()
  /** Makes the watcher read again, for an index that knows itself which changes matter. */
  readonly onOutdated: () => void

  constructor(onOutdated: () => void) {
    this.onOutdated = onOutdated
  }

  /** True if the reading has depended on this znode outside its queue. */
  dependsOn(path: string): boolean {
    return this.files.has(path) || [...this.roots].some((root) => root !== FILES && `${path}/`.startsWith(`${root}/`))
  }
}

export interface ReportContext extends QueueContext {
  /** Missing unless a watcher reads. */
  readonly basis?: ReportBasis
}

/** Records that a report may change at the time `due`, unless that has passed. */
export function noteDue({ basis }: ReportContext, due: number, now: number): void {
  if (basis !== undefined && due > now) basis.validFor = Math.min(basis.validFor, due - now)
}
