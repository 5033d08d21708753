// Finds the `map` calls that are adding inputs. Each has an ephemeral writer node. The calls of
// this page are also registered in memory, because they outlive their session and its nodes.

import { EMPTY, fromUtf8 } from '../../base/bytes.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { untilTrue } from '../../client/retrying/node-change.ts'
import { childrenOf, dataOrNull } from '../../client/retrying/nodes.ts'
import { scopeOf } from '../../client/scope.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { SIZED, WRITERS, writerPath } from '../../task-model/records/job-records.ts'

export interface AddingJob {
  readonly queue: string
  readonly id: string
  /**
   * `count` inputs have been read, of a collection of `size`. `isIdle` is true if none is known
   * that must still be stored.
   */
  readonly inputs: { readonly count: number; readonly size: number | null; readonly isIdle: boolean }
  /** Resolves when the call has stopped adding, for whatever reason. */
  readonly ended: Promise<unknown>
}

const addingJobs = (): Set<AddingJob> => new Set()

export function registerAdding(context: QueueContext, job: AddingJob): void {
  const jobs = scopeOf(context.client).keeper.part(addingJobs).add(job)
  void job.ended.then(() => jobs.delete(job))
}

const addingHere = (client: ZnodeClient, paths: QueuePaths): AddingJob[] =>
  [...scopeOf(client).keeper.part(addingJobs)].filter(({ queue }) => queue === paths.name)

const writerNodes = async (client: ZnodeClient, prefix: string, signal?: AbortSignal): Promise<string[]> =>
  (await childrenOf(client, WRITERS, signal))
    .map((name) => `${WRITERS}/${name}`)
    .filter((path) => path.startsWith(prefix))

/**
 * Resolves with true if a call is adding the job's inputs, or is ready to take that over. `watch`
 * is then called when this may have changed.
 */
export async function hasWriter(
  client: ZnodeClient,
  paths: QueuePaths,
  job: string,
  watch?: () => void,
): Promise<boolean> {
  const own = addingHere(client, paths).find(({ id }) => id === job)
  if (own !== undefined) {
    void own.ended.then(watch)
    return true
  }
  const lock = writerPath(paths.name, job)
  for (;;) {
    const node = (await writerNodes(client, lock)).find((path) => path === lock || path.startsWith(`${lock}~`))
    if (node === undefined) return false
    if (watch === undefined || (await dataOrNull(client, node, { watch })) !== null) return true
  }
}

/** Resolves with the size of the collection that a call is adding to the job, or else with 0. */
export async function announcedSize(client: ZnodeClient, paths: QueuePaths, job: string): Promise<number> {
  const own = addingHere(client, paths).find(({ id }) => id === job)?.inputs.size
  if (typeof own === 'number') return own
  const [, size] = fromUtf8((await readNode(client, writerPath(paths.name, job)))?.data ?? EMPTY).split(' ')
  return Number(size) || 0
}

/** Resolves when `hasWriter` is false. */
export const untilNoWriter = (
  client: ZnodeClient,
  paths: QueuePaths,
  job: string,
  signal?: AbortSignal,
): Promise<void> =>
  // The callback of `untilTrue` ignores its event.
  untilTrue(client, async (watch) => !(await hasWriter(client, paths, job, watch as () => void)), signal)

/**
 * Resolves with null if inputs are known that are not stored yet: those of a collection on any
 * page, or those that an iterator of this page has yielded. Otherwise it resolves with a text that
 * changes whenever such an iterator yields.
 */
export async function inputsVersion(
  client: ZnodeClient,
  paths: QueuePaths,
  signal: AbortSignal,
): Promise<string | null> {
  for (const path of await writerNodes(client, writerPath(paths.name, ''), signal)) {
    if (fromUtf8((await readNode(client, path, signal))?.data ?? EMPTY).endsWith(SIZED)) return null
  }
  const own = addingHere(client, paths)
  return own.every(({ inputs }) => inputs.isIdle) ? own.map(({ id, inputs }) => `${id} ${inputs.count}`).join() : null
}
