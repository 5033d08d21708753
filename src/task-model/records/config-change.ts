// Applies the argument of `configure` to a queue's configuration, and prepares the result for the
// application.
import { refuse } from '../../client/arguments.ts'
import { storedTaskId } from '../task-ids.ts'
import { EACH_GROUP, mapGroups, resolveLimits } from './group-limits.ts'
import { withGivenNames } from './group-names.ts'
import { type PinnedConfig, unpin } from './pinned-limits.ts'
import {
  type ConfigChange,
  checkConfig,
  checkGroup,
  GROUP_FIELDS,
  type GroupLimits,
  type LimitsChange,
  type QueueConfig,
} from './queue-config.ts'

/** Returns the configuration after a change. Throws BadArguments with the invalid field. */
export function applyChange(before: PinnedConfig, change: ConfigChange): QueueConfig {
  const current = unpin(before, change)
  const each =
    'eachGroup' in change ? changeGroup('eachGroup', current.eachGroup, change.eachGroup) : (current.eachGroup ?? {})
  const eachGroup = withoutUnlimited(each)
  const removesAll = 'groups' in change && change.groups === undefined
  const groups = new Map(Object.entries(removesAll ? {} : (current.groups ?? {})))
  for (const [name, limits] of Object.entries(change.groups ?? {})) {
    const key = storedTaskId(name)
    groups.set(key, changeGroup(`groups.${name}`, groups.get(key), limits, eachGroup))
  }
  // `checkConfig` omits the settings that are undefined.
  const next = { ...current, ...change, eachGroup, groups: Object.fromEntries(groups) } as QueueConfig
  return mapGroups(checkConfig(next), (limits) => limits)
}

function changeGroup(
  argument: string,
  current: GroupLimits | undefined,
  change: LimitsChange | undefined,
  inherited?: GroupLimits,
): GroupLimits {
  if (change === undefined) return {}
  const given = GROUP_FIELDS.filter((field) => field in change).map((field) => [field, change[field]])
  const limits = checkGroup(argument, { ...current, ...Object.fromEntries(given) })
  if (change.stopOnFailure && !resolveLimits(inherited, limits).ordered)
    throw refuse(`${argument}.stopOnFailure`, 'needs ordered: true')
  return limits
}

/**
 * `eachGroup` inherits nothing, so an `Infinity` or `ordered: false` there only removes a field.
 */
function withoutUnlimited(each: GroupLimits): GroupLimits {
  const inForce = resolveLimits(each)
  const isSet = ([field, value]: [string, unknown]): boolean =>
    field === 'stopOnFailure' || (field in inForce && value !== Number.POSITIVE_INFINITY)
  return Object.fromEntries(Object.entries(each).filter(isSet))
}

/**
 * Returns a configuration as `config()` reports it, in a form that `configure` accepts. An entry
 * with `ordered` shows whether it stops at a failure. `stored` is the queue's data.
 */
export function shownConfig(config: QueueConfig, stored: Uint8Array | null): QueueConfig {
  const shown = mapGroups(config, (limits, name) => {
    const { ordered, stopOnFailure = false } = resolveLimits(config.eachGroup, name === EACH_GROUP ? {} : limits)
    if (limits.ordered) return { ...limits, stopOnFailure }
    const { stopOnFailure: stops, ...others } = limits
    return stops && !ordered ? others : limits
  })
  return withGivenNames(shown, stored)
}
