// COMPAT(0.5): A tab of 0.5 drops `stopOnFailure` whenever it rewrites a queue's configuration, for
// example to pause it. So the node `stops` lists the groups that have the setting, and is written
// in the same transaction as the configuration. Remove when 0.5 is refused.
import { EMPTY, fromUtf8 } from '../../base/bytes.ts'
import type { NodeData } from '../../recipes/nodes.ts'
import type { GroupLimits, QueueConfig } from './queue-config.ts'

/** The data of the node `lead` ends with this if the dispatcher knows the setting. */
export const KNOWS_STOPS = ' stops'

/** True if the node `lead` belongs to a dispatcher that ignores the setting, and timed pauses. */
export const isOldDispatcher = (lead: NodeData | null): boolean =>
  lead !== null && !fromUtf8(lead.data ?? EMPTY).endsWith(KNOWS_STOPS)

const EACH_GROUP = '*'

const namesWith = ({ eachGroup, groups }: QueueConfig, setting: keyof GroupLimits): string[] =>
  Object.entries({ ...groups, [EACH_GROUP]: eachGroup }).flatMap(([name, limits]) => (limits?.[setting] ? [name] : []))

/** Returns the data of the node `stops`, which is empty if no group has the setting. */
export const encodeStops = (config: QueueConfig): string => namesWith(config, 'stopOnFailure').join(' ')

/** Restores the setting for the groups that are still ordered. `read` reads the node `stops`. */
export async function withStops(config: QueueConfig, read: () => Promise<NodeData | null>): Promise<QueueConfig> {
  if (namesWith(config, 'ordered').length === 0) return config
  const names = new Set(fromUtf8((await read())?.data ?? EMPTY).split(' '))
  const restore = (name: string, limits: GroupLimits): GroupLimits =>
    limits.ordered && names.has(name) ? { ...limits, stopOnFailure: true } : limits
  const { eachGroup, groups } = config
  const named = Object.entries(groups ?? {}).map(([name, limits]) => [name, restore(name, limits)])
  return {
    ...config,
    ...(eachGroup && { eachGroup: restore(EACH_GROUP, eachGroup) }),
    ...(groups && { groups: Object.fromEntries(named) }),
  }
}
