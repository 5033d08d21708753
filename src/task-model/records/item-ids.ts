// The ids of a job's tasks: `<job>:tk_<series>:<first>` for an item, with `-<count>` for a batch.
// The part before `<first>` is the job's *prefix*.

/**
 * The mark of the ids that have buckets of their own: see queue-paths.ts. It sets them apart from
 * those that applications choose. STORED(0.9): The ids of its jobs' tasks lack it.
 */
const MARK = 'tk_'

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
  `${job}:${isMarked ? MARK : ''}${series.slice(0, 8)}:`

export const idOfRange = ({ prefix, first, count }: Omit<ItemRange, 'job'>): string =>
  count === 1 ? `${prefix}${first}` : `${prefix}${first}-${count}`

/** Parses the id of a job's task. Returns null if the id has another format. */
export function parseRange(id: string): ItemRange | null {
  const [, prefix, job = '', first, count = 1] = /^((.+):(?:tk_)?[0-9a-f]{8}:)(\d{1,15})(?:-(\d{1,4}))?$/.exec(id) ?? []
  return prefix === undefined ? null : { job, prefix, first: Number(first), count: Number(count) }
}

/** Like `parseRange`, but only for an id with the mark. */
export function parseMarkedRange(id: string): ItemRange | null {
  // The search spares the ids of plain tasks the regular expression.
  const range = id.includes(`:${MARK}`) ? parseRange(id) : null
  return range?.prefix.startsWith(MARK, range.job.length + 1) ? range : null
}
