/*
 * Decides which tasks of a new job hold the results that it takes from an earlier job.
 *
 * A new task that has exactly the results of an earlier one shares that task's files. Any other
 * gets a new value, so that a replaced result is not kept alive by its neighbours. Small neighbours
 * are merged, because each edit cuts a batch in two, and repeated passes would multiply the tasks.
 */

/** A task of the earlier job that is done. */
export interface EarlierTask {
  readonly isBatch: boolean
  /** The stored keys of its results. */
  readonly keys: readonly string[]
  /** The size of its results, with their files. */
  readonly bytes: number
  readonly hasFiles: boolean
  /** Equal for tasks that the same device has done. A task names only one. */
  readonly device: string
}

/** Consecutive results of an earlier task, from its position `from` on. */
export interface Piece<Task> {
  readonly task: Task
  readonly from: number
  count: number
}

/** A task of the new job. */
export interface ReusingTask<Task> {
  readonly first: number
  count: number
  /** An estimate of the size of its results. */
  bytes: number
  readonly pieces: Piece<Task>[]
}

/** Pieces are merged up to so many bytes. Results in the tree stay there, and files stay files. */
const MERGED_BYTES = { inRecord: 24 * 1024, inFile: 512 * 1024 }

/**
 * Plans tasks of at most `itemsMax` items for all inputs that have a result in `earlier`. `wanted`
 * has the key of each input, or null if the job has that item already.
 */
export function planReuse<Task extends EarlierTask>(
  wanted: readonly (string | null)[],
  earlier: readonly Task[],
  itemsMax: number,
): ReusingTask<Task>[] {
  const results = new Map<string | null, Omit<Piece<Task>, 'count'>>()
  for (const task of earlier) for (const [from, key] of task.keys.entries()) results.set(key, { task, from })
  const planned: ReusingTask<Task>[] = []
  for (let first = 0; first < wanted.length;) {
    const result = results.get(wanted[first] ?? null)
    if (result === undefined) {
      first++
      continue
    }
    const { task, from } = result
    let count = 1
    while (count < itemsMax && from + count < task.keys.length && task.keys[from + count] === wanted[first + count])
      count++
    const next = { first, count, bytes: (task.bytes * count) / task.keys.length, pieces: [{ task, from, count }] }
    const last = planned.at(-1)
    if (last !== undefined && canMerge(last, next, itemsMax)) {
      last.count += count
      last.bytes += next.bytes
      last.pieces.push(...next.pieces)
    } else planned.push(next)
    first += count
  }
  return planned
}

/** Returns the earlier task with the first result. The others agree in `hasFiles` and `device`. */
export const leadOf = <Task>({ pieces }: ReusingTask<Task>): Task => (pieces[0] as Piece<Task>).task

function canMerge(a: ReusingTask<EarlierTask>, b: ReusingTask<EarlierTask>, itemsMax: number): boolean {
  const { hasFiles, device } = leadOf(a)
  return (
    a.first + a.count === b.first &&
    a.count + b.count <= itemsMax &&
    leadOf(b).hasFiles === hasFiles &&
    leadOf(b).device === device &&
    a.bytes + b.bytes <= (hasFiles ? MERGED_BYTES.inFile : MERGED_BYTES.inRecord)
  )
}

/** True if the stored value of the earlier task serves the new one as it is. */
export function isUnchanged(planned: ReusingTask<EarlierTask>): boolean {
  const { keys, isBatch } = leadOf(planned)
  // The value of a batch is a list, even if the batch has only one result.
  return planned.pieces.length === 1 && planned.count === keys.length && isBatch === planned.count > 1
}
