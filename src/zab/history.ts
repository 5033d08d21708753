import { AssertionError, assert } from '../base/assert.ts'
import { epochOf, follows, type Zxid } from '../base/zxid.ts'
import { DecodeError } from '../jute/reader.ts'
import { type Entry, entryBytes } from './entry.ts'
import { type Config, decodeConfig, decodeFormat } from './membership.ts'

interface ConfigAt {
  readonly entry: Entry
  readonly config: Config
}

/**
 * The part of the log that memory holds: all entries after `base`, without a gap. It changes as
 * soon as a write is issued, so it may hold entries that are not on the disk yet. Entries up to
 * `base` are known only by their effect on the tree.
 */
export interface History {
  /** Initially the snapshot's zxid; later the zxid of the last entry evicted from memory. */
  base: Zxid
  /**
   * In zxid order. The first `start` entries are already evicted, and are removed in bulk later.
   */
  entries: Entry[]
  start: number
  /** The total size in bytes of the entries from `start` on. */
  bytes: number
  /**
   * The configuration records in this part of the log, ascending. The one in force at `base` comes
   * first, if there is one.
   */
  configs: ConfigAt[]
}

export function makeHistory(base: Zxid, baseConfig: Entry | null, entries: readonly Entry[]): History {
  const history: History = { base, entries: [], start: 0, bytes: 0, configs: [] }
  if (baseConfig !== null) history.configs.push({ entry: baseConfig, config: decodeConfig(baseConfig.bytes) })
  append(history, entries)
  return history
}

export const lastZxid = (history: History): Zxid =>
  history.entries.length > history.start ? (history.entries[history.entries.length - 1] as Entry).zxid : history.base

export function append(history: History, entries: readonly Entry[]): void {
  let last = lastZxid(history)
  for (const entry of entries) {
    if (!follows(last, entry.zxid)) throw new AssertionError(`a hole in the log: ${last} then ${entry.zxid}`)
    history.entries.push(entry)
    history.bytes += entryBytes(entry)
    if (entry.kind === 'config') history.configs.push({ entry, config: decodeConfig(entry.bytes) })
    last = entry.zxid
  }
}

/** True if this zxid is the log's base or one of its entries. */
export const holdsZxid = (history: History, zxid: Zxid): boolean =>
  zxid === history.base || history.entries[indexAfter(history, zxid) - 1]?.zxid === zxid

/** The index of the first entry after `zxid`. */
function indexAfter(history: History, zxid: Zxid): number {
  let low = history.start
  let high = history.entries.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((history.entries[middle] as Entry).zxid <= zxid) low = middle + 1
    else high = middle
  }
  return low
}

/** The entries after `after`, up to and including `upTo`. `after` must not be before the base. */
export function entriesBetween(history: History, after: Zxid, upTo: Zxid): Entry[] {
  assert(after >= history.base, 'asked for entries that memory no longer holds')
  return history.entries.slice(indexAfter(history, after), indexAfter(history, upTo))
}

export function truncate(history: History, zxid: Zxid): void {
  assert(holdsZxid(history, zxid), 'truncation to a zxid that is not in the log')
  const kept = indexAfter(history, zxid)
  for (let i = kept; i < history.entries.length; i++) history.bytes -= entryBytes(history.entries[i] as Entry)
  history.entries.length = kept
  while (history.configs.length > 1 && (history.configs[history.configs.length - 1] as ConfigAt).entry.zxid > zxid)
    history.configs.pop()
  const only = history.configs[0]
  if (only !== undefined && only.entry.zxid > zxid) history.configs.pop()
}

/**
 * Drops the oldest entries until at most `keep` entries and `keepBytes` bytes are left. Entries
 * after `needed` always stay. O(log n), and amortised O(1) for each entry that is dropped.
 */
export function forget(history: History, needed: Zxid, keep: number, keepBytes: number): void {
  const free = indexAfter(history, needed)
  let cut = history.start
  while (cut < free && (history.entries.length - cut > keep || history.bytes > keepBytes)) {
    history.bytes -= entryBytes(history.entries[cut++] as Entry)
  }
  if (cut === history.start) return
  history.base = (history.entries[cut - 1] as Entry).zxid
  history.start = cut
  while (history.configs.length > 1 && (history.configs[1] as ConfigAt).entry.zxid <= history.base)
    history.configs.shift()
  // Evicted entries still take memory, so they may be at most a sixteenth of the array.
  if (history.start * 16 > history.entries.length) {
    history.entries = history.entries.slice(history.start)
    history.start = 0
  }
}

/** The newest configuration in the log, committed or not. */
export const configOf = (history: History): Config | null => history.configs[history.configs.length - 1]?.config ?? null

export const configZxid = (history: History): Zxid =>
  history.configs[history.configs.length - 1]?.entry.zxid ?? (0 as Zxid)

/** The configuration record in force at `zxid`. */
export function configEntryAt(history: History, zxid: Zxid): Entry | null {
  let found: Entry | null = null
  for (const { entry } of history.configs) if (entry.zxid <= zxid) found = entry
  return found
}

const EPOCH_ENDS_MAX = 1024

/**
 * Returns the last zxid of each epoch in memory, ascending, for at most the newest EPOCH_ENDS_MAX
 * epochs. `base` is included if it is the last zxid of its epoch. These are enough to find the last
 * zxid that two logs share (see `commonZxid`).
 */
export function epochEnds(history: History): Zxid[] {
  const ends: Zxid[] = []
  let zxid = lastZxid(history)
  while (ends.length < EPOCH_ENDS_MAX) {
    ends.push(zxid)
    if (zxid === history.base) break
    // The epoch is the high 32 bits of a zxid. Find this epoch's first entry; the entry before it
    // ends the previous epoch.
    const first = indexAfter(history, (((epochOf(zxid) * 2 ** 32) as Zxid) - 1) as Zxid)
    const before = first > history.start ? (history.entries[first - 1] as Entry).zxid : history.base
    if (epochOf(before) === epochOf(zxid)) break
    zxid = before
  }
  return ends.reverse()
}

/**
 * Returns the last zxid that both logs hold, or null if it precedes what is in memory. `theirs` is
 * the other log's `epochEnds`.
 *
 * If both logs have entries of one epoch, they are equal up to the lower of their last zxids in
 * that epoch. That is because one leader proposed those entries, in order, on top of one history.
 */
export function commonZxid(history: History, theirs: readonly Zxid[]): Zxid | null {
  const mine = new Map(epochEnds(history).map((end) => [epochOf(end), end]))
  for (let i = theirs.length - 1; i >= 0; i--) {
    const their = theirs[i] as Zxid
    const own = mine.get(epochOf(their))
    if (own === undefined) continue
    const common = Math.min(own, their) as Zxid
    return common >= history.base ? common : null
  }
  return null
}

/**
 * Checks the entries that the leader of `epoch` sends to a learner whose log ends at `last`.
 * Returns what is wrong with them, or null.
 */
export function whyNotAppend(last: Zxid, entries: readonly Entry[], epoch: number): string | null {
  if (entries.length === 0) return 'no entries'
  let previous = last
  for (const entry of entries) {
    if (!follows(previous, entry.zxid)) return 'a gap'
    if (!isReadable(entry)) return `a ${entry.kind} record that cannot be read`
    previous = entry.zxid
  }
  return epochOf(previous) > epoch ? 'an entry of a later epoch' : null
}

/**
 * False for a `config` or `format` record that this version cannot decode. The content of a txn is
 * checked where it is applied.
 */
export function isReadable(entry: Entry): boolean {
  try {
    if (entry.kind === 'config') decodeConfig(entry.bytes)
    else if (entry.kind === 'format') decodeFormat(entry.bytes)
    return true
  } catch (error) {
    if (error instanceof DecodeError) return false
    throw error
  }
}
