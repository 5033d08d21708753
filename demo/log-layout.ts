// Decides which entries a drawing of a log shows. The entries of an epoch are numbered without
// gaps, so the end of a log determines the entries before it.
import type { Status } from './status.ts'
import { compareZxids, parseZxid } from './zxid.ts'

export type LogEnd = Pick<Status, 'stored' | 'committed'>

export interface Cell {
  readonly zxid: string
  readonly state: 'committed' | 'stored' | 'missing'
}

export interface LogLayout {
  readonly cells: readonly Cell[]
  /** Describes the entries after the cells, if the log is too far behind to align it. Else `''`. */
  readonly gap: string
}

/** The number of entries that a log shows if it is far behind. */
const TAIL = 2

/** Returns the latest entry that one of these logs has stored. */
export const newestOf = (logs: readonly LogEnd[]): string =>
  logs.reduce((newest, { stored }) => (compareZxids(stored, newest) > 0 ? stored : newest), '0:0')

/** Returns up to `count` entries of one epoch that end with `end`, as `log` has them. */
function cellsUpTo(end: string, count: number, log: LogEnd): Cell[] {
  const { epoch, counter } = parseZxid(end)
  const length = Math.min(count, counter)
  return Array.from({ length }, (_, at) => {
    const zxid = `${epoch}:${counter - length + 1 + at}`
    if (compareZxids(zxid, log.stored) > 0) return { zxid, state: 'missing' }
    return { zxid, state: compareZxids(zxid, log.committed) > 0 ? 'stored' : 'committed' }
  })
}

/**
 * Lays out a log in `columns` cells that end with `newest`, so that all logs have the same entry in
 * the same column. A log that has none of these entries shows its own last ones, and then a gap.
 */
export function layOutLog(log: LogEnd, newest: string, columns: number): LogLayout {
  const own = parseZxid(log.stored)
  const end = parseZxid(newest)
  if (compareZxids(log.stored, newest) > 0) return { cells: cellsUpTo(log.stored, columns, log), gap: '' }
  const behind = end.counter - own.counter
  if (own.epoch === end.epoch && behind < columns) return { cells: cellsUpTo(newest, columns, log), gap: '' }
  const gap = own.epoch === end.epoch ? `${behind} entries behind` : `lacks ${end.epoch}:1 to ${newest}`
  return { cells: cellsUpTo(log.stored, TAIL, log), gap }
}
