import type { Hub } from '../../server/hub.ts'
import type { LogListing } from '../../server/log/log-store.ts'
import type { StoreEntry } from '../../server/store.ts'
import type { ServerStores } from '../stores/server-stores.ts'

/** Selects the logs that match all given fields. `route` is a hash of the ensemble's name. */
export type LogFilter = Partial<Pick<LogListing, 'id' | 'route' | 'owner'>>

/**
 * The operations on a signaling server's stored logs that are behind the commands `list`, `delete`
 * and `backup`.
 */
export interface Admin {
  list(filter: LogFilter): AsyncIterable<LogListing>
  delete(filter: LogFilter): AsyncIterable<LogListing>
  dump(): AsyncIterable<StoreEntry>
}

const matches = (filter: LogFilter, log: LogListing): boolean =>
  Object.entries(filter).every(([name, value]) => log[name as keyof LogFilter] === value)

/** Implements `Admin` for stores that this process has open. */
export const localAdmin = (hub: Hub, stores: ServerStores): Admin => ({
  async *list(filter) {
    for await (const log of hub.logs?.list() ?? []) if (matches(filter, log)) yield log
  },
  async *delete(filter) {
    yield* await hub.delete((log) => matches(filter, log))
    await stores.peers?.announce({ type: 'recount' })
  },
  dump: () => stores.dump(),
})
