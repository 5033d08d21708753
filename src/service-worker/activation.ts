import { abortedBySignal, KeeperError } from '../base/errors.ts'
import { wait } from '../base/wait.ts'

/** What a service worker knows of itself. A dedicated worker has none of it, and Firefox no `serviceWorker`. */
interface Scope {
  readonly registration?: ServiceWorkerRegistration
  readonly serviceWorker?: ServiceWorker
  readonly clients?: { matchAll(): Promise<readonly unknown[]> }
}

/** Times are in milliseconds. The worker's own state has no event in every browser, so it is polled. */
const LOOK_EVERY = 100
const NOTICE_AFTER = 3000
const INSTALL_MAX = 10_000

/** True if this may be a new service worker whose predecessor still serves the site's pages. */
async function isSuccessor({ registration, serviceWorker, clients }: Scope): Promise<boolean> {
  if (!registration?.active) return false
  if (serviceWorker !== undefined) return ['parsed', 'installing', 'installed'].includes(serviceWorker.state)
  // A successor waits only while its predecessor has pages, and has none itself.
  return Boolean(registration.installing ?? registration.waiting) && (await clients?.matchAll())?.length === 0
}

/**
 * Waits until this service worker has replaced its predecessor. If it had a newer version of the
 * library, its keeper would otherwise end those of the open pages, which a reload would not update.
 *
 * Rejects with `Unsupported` if the event `install` seems to wait for the keeper, which would never
 * end, and with `Aborted`.
 */
export async function untilActive(signal: AbortSignal | undefined, late: (message: string) => void): Promise<void> {
  const scope = globalThis as Scope
  const isInstalling = (): boolean => scope.serviceWorker?.state === 'installing'
  const beganInInstall = isInstalling()
  const message =
    'This service worker opens its keeper only when it has replaced the previous one. Do not wait for the keeper in the event `install`.'
  for (let waited = 0; await isSuccessor(scope); waited += LOOK_EVERY) {
    if (signal?.aborted) throw abortedBySignal(signal)
    if (waited === NOTICE_AFTER) late(message)
    if (waited >= INSTALL_MAX && beganInInstall && isInstalling()) throw new KeeperError('Unsupported', message)
    await wait(LOOK_EVERY)
  }
}
