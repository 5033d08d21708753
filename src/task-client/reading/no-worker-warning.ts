// Warns when the application has waited for ten seconds because no worker has the name of a task.
// All waits for one name share a timer, and read nothing while nothing changes.

import { swallow } from '../../base/debug.ts'
import { probablyMeant } from '../../base/probably-meant.ts'
import { warnOnce } from '../../client/known-options.ts'
import { pinSession } from '../../client/retrying/across-sessions.ts'
import { untilTrue, type Watch } from '../../client/retrying/node-change.ts'
import { scopeOf } from '../../client/scope.ts'
import { sleep } from '../../recipes/deadline.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import { QueueFacts } from '../../task-model/queue-facts.ts'
import { QueuePaths } from '../../task-model/queue-paths.ts'
import { noHandlerFor } from './task-report.ts'
import { watchReading } from './watch-reading.ts'

/** How long a name may lack a worker without a warning, in milliseconds. */
const PATIENCE = 10_000
/** Of the waits for one name, this many of the oldest and of the newest are examined. */
const SAMPLED = 4

interface Wait {
  readonly queue: string
  /** The name of the awaited task, or of the awaited job's tasks. */
  readonly name: string
  /** Resolves with the reason in its report. */
  readonly reason: (session: QueueContext, paths: QueuePaths) => Promise<string>
}

interface NameWaits {
  readonly waits: Set<Wait>
  stop: () => void
}

const waitsByName = (): Map<string, NameWaits> => new Map()

/** Notes a wait within the current session, until the result is disposed of. */
export function warnWithoutWorker(context: QueueContext, wait: Wait): Disposable {
  const byName = scopeOf(context.client).part(waitsByName)
  const key = `${wait.queue}/${wait.name}`
  const known = byName.get(key) ?? begin(pinSession(context), wait)
  byName.set(key, known)
  known.waits.add(wait)
  return {
    [Symbol.dispose]: () => {
      if (!known.waits.delete(wait) || known.waits.size > 0) return
      known.stop()
      byName.delete(key)
    },
  }
}

/** Most waits are short, so they cost only a timer. */
function begin(context: QueueContext, { queue, name }: Wait): NameWaits {
  const known: NameWaits = {
    waits: new Set(),
    stop: context.clock.after(PATIENCE / 2, () => {
      const stop = new AbortController()
      known.stop = () => stop.abort()
      // It rejects when the waits or their session have ended.
      look(context, new QueuePaths(queue), name, known.waits, stop.signal).catch(swallow())
    }),
  }
  return known
}

async function look(
  context: QueueContext,
  paths: QueuePaths,
  name: string,
  waits: ReadonlySet<Wait>,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock } = context
  const readNames = async (): Promise<string[]> =>
    (await new QueueFacts(context, paths).workers()).flatMap(({ names }) => names)
  let patience = PATIENCE / 2
  const hasNoWorker = async (watch: Watch): Promise<boolean> => {
    await client.getChildren(paths.workers, { watch })
    if (!(await readNames()).includes(name)) return true
    patience = PATIENCE
    return false
  }
  // A task may wait for another cause, such as its start time or a pause.
  const read = async (session: QueueContext) => {
    const all = [...waits]
    const sample = new Set([...all.slice(0, SAMPLED), ...all.slice(-SAMPLED)])
    // A task that was deleted has no report, and its wait is about to end.
    const reasons = await Promise.all([...sample].map((wait) => wait.reason(session, paths).catch(swallow(''))))
    return { isCause: reasons.some((reason) => reason.endsWith(noHandlerFor(name))), names: await readNames() }
  }
  const reading = { read, pause: PATIENCE, pauseAfter: () => PATIENCE, signal }
  for (; ; patience = PATIENCE) {
    await untilTrue(client, hasNoWorker, signal)
    await sleep(clock, patience, signal)
    for await (const { isCause, names } of watchReading(context, paths, reading)) {
      if (names.includes(name)) break
      if (isCause) return warnOnce(warning(paths.name, name, names))
    }
  }
}

function warning(queue: string, name: string, names: readonly string[]): string {
  const similar = probablyMeant(name, Object.fromEntries(names.map((other) => [other, ''])))
  const remedy = similar === null ? 'start one with queue.worker, in this page or another' : `did you mean ${similar}?`
  return `a result of the queue ${queue} has been awaited for ${PATIENCE / 1000} s, and ${noHandlerFor(name)}: ${remedy}`
}
