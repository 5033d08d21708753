// Warns when the application has waited for ten seconds because no worker has the name of a task.
// All waits for one name share a timer, and read nothing while the workers stay the same.
import { swallow } from '../base/debug.ts'
import { probablyMeant } from '../base/probably-meant.ts'
import type { ZnodeClient } from '../client/api.ts'
import { warnOnce } from '../client/known-options.ts'
import { pinSession } from '../recipes/across-sessions.ts'
import { sleep } from '../recipes/deadline.ts'
import { untilTrue, type Watch } from '../recipes/node-change.ts'
import type { QueueContext } from '../task-model/queue-context.ts'
import { QueueFacts } from '../task-model/queue-facts.ts'
import { QueuePaths } from '../task-model/queue-paths.ts'

/** How long a name may lack a worker without a warning, in milliseconds. */
const PATIENCE = 10_000

/** The reason in the report of a task whose name no worker has. */
export const noHandlerFor = (name: string): string => `no worker has a handler for ${name}`

interface Wait {
  readonly queue: string
  /** The name of the awaited task, or of the awaited job's tasks. */
  readonly name: string
  /** Resolves with the reason in its report. */
  readonly reason: (paths: QueuePaths) => Promise<string>
}

interface NameWaits {
  readonly waits: Set<Wait>
  stop: () => void
}

const byClient = new WeakMap<ZnodeClient, Map<string, NameWaits>>()

/** Notes a wait within the current session, until the result is disposed of. */
export function warnWithoutWorker(context: QueueContext, wait: Wait): Disposable {
  const byName = byClient.get(context.client) ?? new Map<string, NameWaits>()
  const key = `${wait.queue}/${wait.name}`
  const known = byName.get(key) ?? begin(pinSession(context), wait)
  byClient.set(context.client, byName.set(key, known))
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
  waits: Set<Wait>,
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
  for (; ; patience = PATIENCE) {
    await untilTrue(client, hasNoWorker, signal)
    await sleep(clock, patience, signal)
    const [wait] = waits
    if (wait === undefined) return
    // A task may wait for another cause, such as its start time, so the waits take turns.
    waits.delete(wait)
    waits.add(wait)
    // A task that was deleted has no report, and its wait is about to end.
    const reason = await wait.reason(paths).catch(swallow(''))
    if (!reason.endsWith(noHandlerFor(name))) continue
    const similar = probablyMeant(name, Object.fromEntries((await readNames()).map((other) => [other, ''])))
    if (signal.aborted || similar === name) continue
    const remedy =
      similar === null ? 'start one with queue.worker, in this page or another' : `did you mean ${similar}?`
    return warnOnce(
      `a result of the queue ${paths.name} has been awaited for ${PATIENCE / 1000} s, and ${noHandlerFor(name)}: ${remedy}`,
    )
  }
}
