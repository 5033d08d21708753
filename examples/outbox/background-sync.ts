// The page's side of service-worker.ts.

/** Only Chromium has `sync`. */
type Registration = ServiceWorkerRegistration & { readonly sync?: { register(tag: string): Promise<void> } }

/** Without a service worker, the page still works, but not offline after a reload. */
export function installServiceWorker(): void {
  navigator.serviceWorker?.register('./service-worker.js').catch(console.warn)
}

/** Has the browser wake the service worker when it is online, even if no page is open by then. */
export function requestSync(user: string): void {
  navigator.serviceWorker?.ready.then(({ sync }: Registration) => sync?.register(user)).catch(console.warn)
}
