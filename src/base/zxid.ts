import { assert } from './assert.ts'

/**
 * A transaction's position in the total order of writes: `epoch * 2^32 + counter`. It is a plain
 * number, so zxids can be compared with `<` and used as IndexedDB keys. On the wire it is
 * ZooKeeper's 64-bit long with the same layout.
 */
export type Zxid = number & { readonly __zxid: never }

const COUNTERS = 2 ** 32
/** Epochs stay below 2^21, so that a zxid is a safe integer. */
export const EPOCH_MAX: number = 2 ** 21 - 1
/**
 * The highest counter. When it is reached, the leader steps down to force a new epoch
 * (ZOOKEEPER-1277).
 */
export const COUNTER_MAX: number = COUNTERS - 1

export const ZXID_NONE: Zxid = 0 as Zxid

export function makeZxid(epoch: number, counter: number): Zxid {
  assert(Number.isInteger(epoch) && epoch >= 0 && epoch <= EPOCH_MAX, 'epoch out of range')
  assert(Number.isInteger(counter) && counter >= 0 && counter <= COUNTER_MAX, 'counter out of range')
  return (epoch * COUNTERS + counter) as Zxid
}

export const epochOf = (zxid: Zxid): number => Math.floor(zxid / COUNTERS)
export const counterOf = (zxid: Zxid): number => zxid % COUNTERS

/** The zxid that follows within the same epoch. */
export const nextZxid = (zxid: Zxid): Zxid => makeZxid(epochOf(zxid), counterOf(zxid) + 1)

/**
 * True if `next` may directly follow `previous` in a log: it must have the next counter of the same
 * epoch, or the first counter of a later epoch.
 */
export const follows = (previous: Zxid, next: Zxid): boolean =>
  epochOf(next) === epochOf(previous)
    ? next === previous + 1
    : epochOf(next) > epochOf(previous) && counterOf(next) === 1

/**
 * Formats a zxid as `epoch:counter` in hexadecimal, such as `2:1f`. ZooKeeper prints the same zxid
 * as `0x20000001f`.
 */
export const formatZxid = (zxid: Zxid): string => `${epochOf(zxid).toString(16)}:${counterOf(zxid).toString(16)}`

export const isZxid = (value: unknown): value is Zxid =>
  typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 && value < (EPOCH_MAX + 1) * COUNTERS
