// Derives the limits that are in force for a group. A configuration holds only the fields that were
// set, so that removing one also removes what it has implied.
import type { GroupLimits, QueueConfig } from './queue-config.ts'

/** Stands for `eachGroup` among the stored names of groups, none of which has this form. */
export const EACH_GROUP = '*'

const NONE: number = Number.POSITIVE_INFINITY

/** Combines `eachGroup` with a group's own fields. The result has no field that limits nothing. */
export function resolveLimits(each: GroupLimits = {}, own: GroupLimits = {}): GroupLimits {
  const { weight = each.weight, concurrency = each.concurrency ?? NONE, rate = each.rate } = own
  const { ordered = each.ordered === true && (own.concurrency ?? 1) <= 1 } = own
  const { stopOnFailure = each.stopOnFailure ?? true } = own
  const limits: { -readonly [K in keyof GroupLimits]: GroupLimits[K] } = {}
  if (weight !== undefined) limits.weight = weight
  if (concurrency !== NONE) limits.concurrency = concurrency
  if (rate !== undefined && rate.limit !== NONE) limits.rate = rate
  return ordered ? { ...limits, concurrency: Math.min(concurrency, 1), ordered, stopOnFailure } : limits
}

/** True if this setting is in force for any group. */
export const hasGroupWith = ({ eachGroup, groups = {} }: QueueConfig, setting: keyof GroupLimits): boolean =>
  [undefined, ...Object.values(groups)].some((own) => resolveLimits(eachGroup, own)[setting])

/**
 * Replaces the fields of `eachGroup` and of each named group. It omits those that are left without
 * a field, because even an empty entry turns off prefetching.
 */
export function mapGroups(
  { eachGroup = {}, groups = {}, ...others }: QueueConfig,
  map: (limits: GroupLimits, name: string) => GroupLimits,
): QueueConfig {
  const each = map(eachGroup, EACH_GROUP)
  const named = Object.entries(groups)
    .map(([name, limits]) => [name, map(limits, name)] as const)
    .filter(([, limits]) => hasFields(limits))
  return {
    ...others,
    ...(hasFields(each) && { eachGroup: each }),
    ...(named.length > 0 && { groups: Object.fromEntries(named) }),
  }
}

const hasFields = (limits: GroupLimits): boolean => Object.keys(limits).length > 0
