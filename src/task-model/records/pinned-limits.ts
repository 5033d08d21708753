// STORED(0.9): In its configurations a named group inherits nothing, and an ordered group continues
// after a failure unless it sets `stopOnFailure`. To keep that meaning, the reader fills in the
// fields that differ today, and calls them *pinned*. No program has set such a field, so it is
// removed when `configure` names it, for its group or for `eachGroup`. A page that repeats its
// `configure` call on every load then gets the same limits as on a new queue.
import { storedTaskId } from '../task-ids.ts'
import { EACH_GROUP, mapGroups } from './group-limits.ts'
import type { ConfigChange, GroupLimits, LimitsChange, QueueConfig } from './queue-config.ts'

export interface PinnedConfig {
  readonly config: QueueConfig
  /** The pinned fields, each as `<stored name of the group> <field>`. */
  readonly pins: ReadonlySet<string>
}

/** For each inherited field, the value that limits nothing. */
const UNLIMITED_GROUP: GroupLimits = {
  weight: 1,
  concurrency: Number.POSITIVE_INFINITY,
  rate: { limit: Number.POSITIVE_INFINITY, per: 1000 },
  ordered: false,
}

/** Converts a configuration of an earlier release to one with the same meaning. */
export function pinLimits(stored: QueueConfig): PinnedConfig {
  const pins = new Set<string>()
  const each = stored.eachGroup ?? {}
  const config = mapGroups(stored, (limits, name) => {
    const inherited = Object.entries(UNLIMITED_GROUP).filter(([field]) => field in each && !(field in limits))
    // The concurrency of an ordered group was stored as 1, which is implied today.
    const pinned = inherited.filter(([field]) => field !== 'concurrency' || !each.ordered || each.concurrency === 0)
    if (limits.ordered && !limits.stopOnFailure) pinned.push(['stopOnFailure', false])
    for (const [field] of pinned) pins.add(`${name} ${field}`)
    const { concurrency, ...others } = limits
    const isImplied = limits.ordered && concurrency === 1 && each.concurrency !== 0
    return { ...(isImplied ? others : limits), ...Object.fromEntries(pinned) }
  })
  return { config, pins }
}

/** Returns the pins that are left after a change. */
export function remainingPins({ pins }: PinnedConfig, change: ConfigChange): string[] {
  const named = new Map(Object.entries(change.groups ?? {}).map(([name, limits]) => [storedTaskId(name), limits]))
  if ('eachGroup' in change) named.set(EACH_GROUP, change.eachGroup)
  const each = change.eachGroup ?? {}
  const removesAll = 'groups' in change && change.groups === undefined
  return [...pins].filter((pin) => {
    const [name = '', field = ''] = pin.split(' ')
    const own = named.get(name)
    if (own === undefined && (named.has(name) || (removesAll && name !== EACH_GROUP))) return false
    // A group that is ordered by its own field keeps its meaning if only `eachGroup` is ordered.
    return !namesField(own ?? {}, field) && !(field === 'stopOnFailure' ? field in each : namesField(each, field))
  })
}

/** `ordered: true` names the fields that it implies, too. */
const namesField = (limits: LimitsChange, field: string): boolean =>
  field in limits || (limits.ordered === true && (field === 'stopOnFailure' || field === 'concurrency'))

/** Removes the pinned fields that a change names, so that the change can be applied. */
export function unpin(before: PinnedConfig, change: ConfigChange): QueueConfig {
  const left = new Set(remainingPins(before, change))
  const ordered = Object.entries(change.groups ?? {}).filter(([, limits]) => limits?.ordered === true)
  const orderedNames = new Set(ordered.map(([name]) => storedTaskId(name)))
  const isEachLax = left.has(`${EACH_GROUP} stopOnFailure`) && before.config.eachGroup?.stopOnFailure === false
  const groups = { ...Object.fromEntries([...orderedNames].map((name) => [name, {}])), ...before.config.groups }
  return mapGroups({ ...before.config, groups }, (limits, name) => {
    // A `true` in a pinned field is from the node `stops`, and so was set by a program.
    const kept = Object.entries(limits).filter(
      ([field, value]) => value === true || left.has(`${name} ${field}`) || !before.pins.has(`${name} ${field}`),
    )
    // A group that this change orders must not inherit a `false` that no program has set.
    return { ...(isEachLax && orderedNames.has(name) && { stopOnFailure: true }), ...Object.fromEntries(kept) }
  })
}
