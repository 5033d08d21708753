// Sends the outbox when no page does, and keeps the page's files for loading offline.
import { Keeper, workerHost } from 'tabkeeper/service-worker'
import { ensembleOf, handlersFor, openOutbox } from './outbox.ts'

// The examples are compiled with the DOM's types, which lack those of a service worker.
interface WorkerEvent {
  readonly tag: string
  readonly request: Request
  waitUntil(work: Promise<unknown>): void
  respondWith(response: Promise<Response>): void
}
declare const self: {
  readonly registration: ServiceWorkerRegistration
  readonly clients: { matchAll(options: object): Promise<readonly { url: string; visibilityState: string }[]> }
  skipWaiting(): Promise<void>
  addEventListener(type: string, listener: (event: WorkerEvent) => void): void
}
/** The page's files, and a hash of them. vite-plugin.ts fills this in. */
declare const PRECACHE: { readonly hash: string; readonly files: readonly string[] }

/** Chromium ends a `sync` event after three minutes. If it has failed, it is repeated later. */
const SYNC_MS = 170_000

/**
 * How long a visible page may send the changes alone. The event must not fail just because the page
 * stays open: Chromium would delay the next change by minutes, and give up after three failures.
 */
const PAGE_FIRST_MS = SYNC_MS - 50_000

async function hasVisiblePage(): Promise<boolean> {
  const pages = await self.clients.matchAll({ includeUncontrolled: true })
  return pages.some(
    ({ url, visibilityState }) => url.startsWith(self.registration.scope) && visibilityState === 'visible',
  )
}

async function send(user: string): Promise<void> {
  const signal = AbortSignal.timeout(SYNC_MS)
  // A visible page sends the changes itself, and shows the progress of each byte.
  // One look would not do, because a page is missing for a moment while it reloads.
  const until = Date.now() + PAGE_FIRST_MS
  for (let looks = 0; looks < 4 && Date.now() < until; looks = (await hasVisiblePage()) ? 0 : looks + 1)
    await new Promise((resolve) => setTimeout(resolve, 700))
  let keeper: Keeper | undefined
  try {
    keeper = await Keeper.open({ ensemble: ensembleOf(user), create: 'never', host: workerHost(), signal })
    const outbox = await openOutbox(keeper)
    await outbox.worker(handlersFor(outbox, user), { whileOnline: true, slots: 2 })
    await outbox.drained({ signal })
  } catch (error) {
    // The user has signed out, so nothing is left to send.
    if (keeper !== undefined || Object(error).code !== 'NoNode') throw error
  } finally {
    await keeper?.close()
  }
}

self.addEventListener('sync', (event) => event.waitUntil(send(event.tag)))

const CACHE = `outbox-${PRECACHE.hash}`

async function precache(): Promise<void> {
  const cache = await caches.open(CACHE)
  await cache.addAll(PRECACHE.files.map((file) => new Request(file, { cache: 'no-cache' })))
  await self.skipWaiting()
}

async function deleteOldCaches(): Promise<void> {
  for (const name of await caches.keys()) if (name.startsWith('outbox-') && name !== CACHE) await caches.delete(name)
}

self.addEventListener('install', (event) => event.waitUntil(precache()))
self.addEventListener('activate', (event) => event.waitUntil(deleteOldCaches()))

// The network comes first, so that a reload gets a new release.
const cached = new Set(PRECACHE.files.map((file) => new URL(file, location.href).pathname))
self.addEventListener('fetch', (event) => {
  const { origin, pathname } = new URL(event.request.url)
  if (origin !== location.origin || !cached.has(pathname)) return
  const fromCache = async () =>
    (await caches.match(pathname, { cacheName: CACHE, ignoreVary: true })) ?? Response.error()
  event.respondWith(fetch(event.request).catch(fromCache))
})
