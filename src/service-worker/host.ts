import { hasCode, KeeperError } from '../base/errors.ts'
import { replicaInThread } from '../browser-replica/thread-replica.ts'
import type { Keeper, KeeperEvents, KeeperHost } from '../index.ts'
import type { Administered } from '../keeper/admin/administered.ts'
import { endWhenForgotten } from '../keeper/admin/signed-out.ts'
import { keeperEvent } from '../keeper/events.ts'
import { type Host, hostOf } from '../keeper/host.ts'
import { startMember } from '../keeper/open-keeper.ts'
import { mayHaveMembersElsewhere } from '../keeper/options.ts'
import { attempt } from '../signaling/uncaught.ts'
import { pageClock } from '../tab/page/clock.ts'
import type { PageLifecycle } from '../task-model/queue-context.ts'
import { untilActive } from './activation.ts'

const ONE_BROWSER =
  "A keeper in a worker serves only ensembles that live in one browser, because it cannot hand over a group's vote before it is stopped. Open this ensemble in a page."

const NOW_SHARED = {
  code: 'WorkerFailed',
  message: `A page has started to share this ensemble with other devices. ${ONE_BROWSER}`,
} as const

const unsupported = (message: string, path?: string): KeeperError =>
  new KeeperError('Unsupported', message, path === undefined ? {} : { path })

/** How often `navigator.onLine` is read, in milliseconds. Chromium fires no event for it in a worker. */
const ONLINE_EVERY = 500

/** A worker cannot be hidden or frozen, so only its network changes. */
function workerLifecycle(closed: AbortSignal): PageLifecycle {
  const changes = new EventTarget()
  let wasOnline = navigator.onLine
  const timer = setInterval(() => {
    if (navigator.onLine !== wasOnline) changes.dispatchEvent(new Event('change'))
    wasOnline = navigator.onLine
  }, ONLINE_EVERY)
  closed.addEventListener('abort', () => clearInterval(timer))
  return {
    state: 'visible',
    get isOffline(): boolean {
      return navigator.onLine === false
    },
    onChange: (listener, { signal }) => changes.addEventListener('change', listener, { signal }),
  }
}

/** `isInline` tells the keeper that it can restart this replica without the network. */
const inThread = (onShared: () => void) =>
  Object.assign(() => replicaInThread(onShared) as unknown as Worker, { isInline: true })

/** Closes the keeper gracefully after the notice `NOW_SHARED`, which may have come while it opened. */
function endWhenShared(keeper: Keeper, end: (reason: string) => void): void {
  const heard = ({ message }: KeeperEvents['notice']): void => {
    if (message === NOW_SHARED.message) end(message)
  }
  keeper.notices.forEach(heard)
  keeper.addEventListener('notice', ({ detail }) => heard(detail))
}

const host: Host = {
  runtime: 'worker',
  clock: pageClock,
  openConnection: null,
  queueParts: (closed) => ({ isStoppable: true, page: workerLifecycle(closed) }),
  dial() {
    throw unsupported(ONE_BROWSER)
  },
  refuse(method) {
    throw unsupported(`${method} is not available in a worker: call it in a page.`)
  },
  check(options, caller) {
    if (!('WorkerGlobalScope' in globalThis))
      throw unsupported('workerHost is for service workers and dedicated workers. In a page, omit `host`.', 'host')
    if (caller !== hostOf)
      throw unsupported('In a worker, import Keeper from tabkeeper/service-worker too, not from tabkeeper.', 'host')
    if (navigator.locks === undefined || globalThis.indexedDB === undefined)
      throw unsupported('Tabkeeper needs Web Locks and IndexedDB: serve the site over https, or from localhost.')
    if (mayHaveMembersElsewhere(options)) throw unsupported(ONE_BROWSER, 'signaling')
    for (const name of ['secret', 'server'] as const) if (options[name]) throw unsupported(ONE_BROWSER, name)
    if (options.role === 'client') throw unsupported('A worker has no WebRTC, so it cannot be a thin client.', 'role')
    if (options.worker !== undefined) throw unsupported('The replica runs in this thread: omit `worker`.', 'worker')
  },
  async start(options, listener) {
    await untilActive(options.signal, (message) => listener.notice({ code: 'Starting', message }))
    const worker = inThread(() => listener.notice(NOW_SHARED))
    const backend = await startMember({ ...options, worker }, listener).catch((error: unknown) => {
      if (error instanceof KeeperError && error.code === 'Unsupported' && error.path === 'ensemble')
        throw unsupported(`This browser shares "${options.ensemble}" with other devices. ${ONE_BROWSER}`, 'ensemble')
      if (!hasCode(error, 'WrongSecret')) throw error
      throw unsupported(`This browser holds "${options.ensemble}" under a secret. ${ONE_BROWSER}`, 'ensemble')
    })
    return Object.assign(backend, { ensembleToFork: async () => host.refuse('recover') })
  },
  attend(keeper, options, end) {
    endWhenShared(keeper as Keeper, end)
    endWhenForgotten(keeper as EventTarget & Administered, options, (why) => {
      keeper.dispatchEvent(keeperEvent('notice', why))
      attempt(() => options.onNotice?.(why))
      end(why.message)
    })
  },
}

/**
 * Returns the option `host`, with which `Keeper.open` runs in a service worker or a dedicated
 * worker. Import `Keeper` from `tabkeeper/service-worker` too. The keeper shares its ensemble with
 * the pages of this browser, and runs its replica in the calling thread.
 *
 * The browser may stop the worker at any time, and an open keeper does not prevent that. A stop
 * frees the keeper's locks and requeues its tasks: see the option `maxCrashes` of `add`.
 *
 * `Keeper.open` rejects with `Unsupported` for the options `signaling`, `secret`, `server`, `worker`
 * and `role: 'client'`, and if a page has opened the ensemble with `signaling` or `secret`. In a
 * service worker that replaces another one, it waits for the activation. If a page opens the
 * ensemble with `signaling` or `secret` later, the keeper closes with the notice `WorkerFailed`.
 */
export const workerHost = (): KeeperHost => host
