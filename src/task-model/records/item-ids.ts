// The ids of a job's tasks: `<job>:tk_<series><check>:<first>` for an item, with `-<count>` for a
// batch. The part before `<first>` is the job's *prefix*.

/**
 * The mark of the ids that have buckets of their own: see queue-paths.ts. It sets them apart from
 * those that applications choose. STORED(0.9): The ids of its jobs' tasks lack it.
 */
const MARK = 'tk_'

/**
 * Returns the mark, the eight hex digits of a series, and four check digits. An earlier release may
 * have stored a plain task whose id has this format, and that task is in an ordinary bucket.
 */
const marked = (series: string): string =>
  MARK + series + (0xffff - (Number.parseInt(series, 16) % 65_521)).toString(16).padStart(4, '0')

/** The items of one task. */
export interface ItemRange {
  readonly job: string
  readonly prefix: string
  readonly first: number
  /** More than 1 for a batch. */
  readonly count: number
}

/** The random `series` gives a later job with the same id a different prefix. */
export const prefixFor = (job: string, series: string, { isMarked }: { readonly isMarked: boolean }): string =>
  `${job}:${isMarked ? marked(series.slice(0, 8)) : series.slice(0, 8)}:`

export const idOfRange = ({ prefix, first, count }: Omit<ItemRange, 'job'>): string =>
  count === 1 ? `${prefix}${first}` : `${prefix}${first}-${count}`

/** Parses the id of a job's task. Returns null if the id has another format. */
export function parseRange(id: string): ItemRange | null {
  const [, prefix, job = '', first, count = 1] =
    /^((.+):(?:tk_[0-9a-f]{4})?[0-9a-f]{8}:)(\d{1,15})(?:-(\d{1,4}))?$/.exec(id) ?? []
  return prefix === undefined ? null : { job, prefix, first: Number(first), count: Number(count) }
}

/** Like `parseRange`, but only for an id with the mark and the right check digits. */
export function parseMarkedRange(id: string): ItemRange | null {
  // The search spares the ids of plain tasks the regular expression.
  const range = id.includes(`:${MARK}`) ? parseRange(id) : null
  if (range === null) return null
  const series = range.prefix.slice(range.job.length + 1 + MARK.length)
  return range.prefix === prefixFor(range.job, series, { isMarked: true }) ? range : null
}
