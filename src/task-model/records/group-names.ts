// The keys of a configuration's `groups` are stored like ids. The field `groupNames` lists those
// that were given in another form, so that an application finds its groups under its own names.
import { storedTaskId } from '../task-ids.ts'
import { parseObject } from './fields.ts'
import { type QueueConfig, textsIn } from './queue-config.ts'

/** Replaces the stored keys of `groups` by the names that `stored`, the queue's data, lists. */
export function withGivenNames(config: QueueConfig, stored: Uint8Array | null): QueueConfig {
  if (config.groups === undefined) return config
  const given = new Map(textsIn(parseObject(stored)['groupNames']).map((name) => [storedTaskId(name), name]))
  const named = Object.entries(config.groups).map(([key, limits]) => [given.get(key) ?? key, limits])
  return { ...config, groups: Object.fromEntries(named) }
}
