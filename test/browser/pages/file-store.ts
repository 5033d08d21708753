import { type Remote, wrap } from 'comlink'
import type { StoreCalls } from './file-store-worker.ts'

const SCRIPT = '/test/browser/pages/file-store-worker.ts'

/** The file store, as each kind of worker sees it. */
export type Stores = Readonly<Record<'dedicated' | 'service', Remote<StoreCalls>>>

function connect(worker: Worker | ServiceWorker): Remote<StoreCalls> {
  const { port1, port2 } = new MessageChannel()
  worker.postMessage(null, [port2])
  return wrap(port1)
}

export async function openStores(): Promise<Stores> {
  await navigator.serviceWorker.register(SCRIPT, { type: 'module' })
  const { active } = await navigator.serviceWorker.ready
  return { dedicated: connect(new Worker(SCRIPT, { type: 'module' })), service: connect(active as ServiceWorker) }
}
