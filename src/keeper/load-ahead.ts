import { swallow } from '../base/debug.ts'
import { whenOnline } from '../lifecycle/page-events.ts'
import type { KeeperOpenOptions } from './api.ts'
import { backgroundChunk, leasesChunk, QUEUE_EXTRAS, queueChunks } from './lazy.ts'

type Feature = NonNullable<KeeperOpenOptions['preload']>[number]

const LOADERS: Readonly<Record<Feature, (options: KeeperOpenOptions) => Promise<unknown>>> = {
  queues: queueChunks,
  jobs: (options) => Promise.all([queueChunks(options), QUEUE_EXTRAS.jobs()]),
  webWorkers: (options) => Promise.all([queueChunks(options), QUEUE_EXTRAS.webWorkers()]),
  schedules: (options) => Promise.all([queueChunks(options), QUEUE_EXTRAS.schedules()]),
  channels: () => import('./channels/channels-chunk.ts'),
  leases: leasesChunk,
  admin: backgroundChunk,
}

/**
 * Prefetches the lazy chunks of these features, because the page may be offline at their first use.
 * Failures are ignored here: the first use retries, and reports its own failure.
 */
export function loadAhead(features: readonly Feature[], options: KeeperOpenOptions): void {
  // Some browsers never retry a failed import.
  whenOnline(() => {
    for (const feature of features) LOADERS[feature](options).catch(swallow())
  })
}
