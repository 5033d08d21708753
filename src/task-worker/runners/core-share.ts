import { SLOTS_MAX } from '../../task-model/records/worker-record.ts'

const PREFIX = 'tabkeeper:cores:'

/** The number of this machine's cores; 1 if the platform does not report it. */
export const machineCores = (): number => Math.min(navigator.hardwareConcurrency || 1, SLOTS_MAX)

/**
 * Divides the machine's cores evenly among the task workers of this browser and origin that call
 * this function, until the signal aborts. `onShare` is called with this worker's share whenever a
 * worker joins or leaves. Every worker gets at least 1, even if there are more workers than cores,
 * because it may have handlers that no other worker has. Without Web Locks, a worker gets all
 * cores.
 *
 * Each worker announces its arrival on a BroadcastChannel. It also holds a Web Lock, so the others
 * notice its end even if its tab crashes.
 */
export function shareCores(id: string, signal: AbortSignal, onShare: (slots: number) => void): void {
  const { locks } = navigator
  const cores = machineCores()
  if (locks === undefined) return onShare(cores)
  const own = PREFIX + id
  const arrivals = new BroadcastChannel(PREFIX)
  const watched = new Set([own])
  const failed = (): void => {
    // The browser refuses locks, for example in a sandboxed frame.
    if (!signal.aborted) onShare(cores)
  }
  const count = async (): Promise<void> => {
    const { held = [] } = await locks.query()
    if (signal.aborted) return
    const names = held.flatMap(({ name = '', mode }) => (mode === 'exclusive' && name.startsWith(PREFIX) ? name : []))
    const all = [...new Set([own, ...names])].sort()
    // Divide evenly. The remainder goes to the workers whose lock names sort first.
    onShare(Math.max(1, Math.ceil((cores - all.indexOf(own)) / all.length)))
    // Watch the other workers: a request for a worker's lock in shared mode is granted when that
    // worker leaves. Then count again.
    for (const name of all) {
      if (watched.has(name)) continue
      watched.add(name)
      locks
        .request(name, { mode: 'shared', signal }, () => watched.delete(name))
        .then(count)
        .catch(failed)
    }
  }
  arrivals.onmessage = () => count().catch(failed)
  const left = new Promise((resolve) => signal.addEventListener('abort', resolve))
  void left.then(() => arrivals.close())
  locks
    .request(own, { signal }, async () => {
      arrivals.postMessage(null)
      await count()
      await left
    })
    .catch(failed)
}
