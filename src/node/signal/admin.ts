import type { Hub } from '../../server/hub.ts'
import type { LogListing } from '../../server/log/log-store.ts'
import type { StoreEntry } from '../../server/store.ts'
import type { ServerStores } from '../stores/server-stores.ts'

/** The logs that have all of these values. */
export type LogFilter = Partial<Pick<LogListing, 'id' | 'route' | 'owner'>>

/** What the commands `list`, `delete` and `backup` do with a store. */
export interface Admin {
  list(filter: LogFilter): AsyncIterable<LogListing>
  delete(filter: LogFilter): AsyncIterable<LogListing>
  dump(): AsyncIterable<StoreEntry>
}

const matches = (filter: LogFilter, log: LogListing): boolean =>
  Object.entries(filter).every(([name, value]) => log[name as keyof LogFilter] === value)

/** For stores that this process has open. */
export const localAdmin = (hub: Hub, stores: ServerStores): Admin => ({
  async *list(filter) {
    for await (const log of hub.logs?.list() ?? []) if (matches(filter, log)) yield log
  },
  async *delete(filter) {
    yield* await hub.delete((log) => matches(filter, log))
  },
  dump: () => stores.dump(),
})
