/**
 * The lineage of a log: in which epochs its entries were written, and by which leaders. Zxids alone
 * cannot tell two logs apart, because a leader that was restored from a backup reuses epoch
 * numbers. See docs/protocol.md, "Two histories".
 */
import type { ReplicaId } from '../base/ids.ts'
import { epochOf, type Zxid } from '../base/zxid.ts'
import type { PeerProgress } from './durable-progress.ts'

/** The beginning of one epoch in a log. */
export interface EpochStart {
  readonly epoch: number
  readonly leader: ReplicaId
  /**
   * Identifies the run of the leader's process. It is derived from the clock, so a replica that was
   * restored from a backup does not reuse an earlier incarnation. 0 if unknown.
   */
  readonly incarnation: number
  /** The last zxid in the leader's log when the epoch began. Null if unknown. */
  readonly after: Zxid | null
}

/** The latest epochs of a log, in order and without a gap. It is empty if nothing is known. */
export type Lineage = readonly EpochStart[]

/** What two replicas compare: the lineage of a log, and the zxid at which the log ends. */
export interface Line {
  readonly lineage: Lineage
  /** Null if unknown. */
  readonly last: Zxid | null
}

/** How many epochs a lineage keeps. A divergence that is older than that cannot be detected. */
export const LINEAGE_MAX = 256

/**
 * Appends the start of an epoch. It first removes any starts of the same or a higher epoch, which
 * an unsuccessful leader may have left.
 */
export const withEpoch = (lineage: Lineage, start: EpochStart): Lineage =>
  [...lineage.filter(({ epoch }) => epoch < start.epoch), start].slice(-LINEAGE_MAX)

/**
 * Returns the lineage of a log that is truncated after `zxid`. It drops the epochs that began at or
 * after that point. An epoch that began before it stays, even if none of its entries remain.
 */
export const cutLineage = (lineage: Lineage, zxid: Zxid): Lineage =>
  lineage.filter(({ epoch, after }) => epoch <= epochOf(zxid) || (after !== null && after < zxid))

/**
 * Returns the last zxid up to which two logs can be equal, or null if that is unknown. If both
 * lineages are complete, the logs really are equal up to there. If the lineages show no difference,
 * the result is the end of the shorter log.
 */
export function partingPoint(mine: Line, theirs: Line): Zxid | null {
  // Find the newest epoch that both logs share. The logs are equal until that epoch ends in one of
  // them.
  for (let i = mine.lineage.length - 1; i >= 0; i--) {
    const start = mine.lineage[i] as EpochStart
    const j = theirs.lineage.findLastIndex((other) => isSame(start, other))
    if (j >= 0) return earlier(endOf(mine, i), endOf(theirs, j))
  }
  const [first, other] = [mine.lineage[0], theirs.lineage[0]]
  // Both lineages start after the same zxid but share no epoch, so they diverge right there.
  if (first !== undefined && other !== undefined && first.after !== null && first.after === other.after)
    return first.after
  return earlier(mine.last, theirs.last)
}

/** True if both describe the same start of an epoch. Unknown fields match anything. */
export const isSame = (a: EpochStart, b: EpochStart): boolean =>
  a.epoch === b.epoch &&
  a.leader === b.leader &&
  (a.incarnation === b.incarnation || a.incarnation === 0 || b.incarnation === 0) &&
  (a.after === b.after || a.after === null || b.after === null)

/** Where the epoch at this index ends in the log. */
const endOf = ({ lineage, last }: Line, index: number): Zxid | null => {
  const next = lineage[index + 1]
  return next === undefined ? last : next.after
}

const earlier = (a: Zxid | null, b: Zxid | null): Zxid | null =>
  a === null ? b : b === null ? a : (Math.min(a, b) as Zxid)

/** `PeerProgress.led` holds three numbers per epoch: epoch, incarnation, `after` (0 if unknown). */
const NUMBERS = 3

/**
 * Converts a lineage to its stored form, grouped by leader. A replica stores one `PeerProgress`
 * record for each replica that it knows, and the field `led` lists the epochs which that replica
 * led.
 */
export function storedLineage(lineage: Lineage): Map<ReplicaId, number[]> {
  const led = new Map<ReplicaId, number[]>()
  for (const { leader, epoch, incarnation, after } of lineage) {
    const numbers = led.get(leader) ?? []
    numbers.push(epoch, incarnation, after ?? 0)
    led.set(leader, numbers)
  }
  return led
}

/**
 * Reads the lineage from `memory`, the stored `PeerProgress` records. Returns an empty lineage if
 * the stored one does not end with `currentEpoch`. STORED(0.2): A release without lineages has then
 * continued the log, so the stored one cannot be trusted.
 */
export function readLineage(memory: readonly PeerProgress[], currentEpoch: number): Lineage {
  const lineage: EpochStart[] = []
  for (const { id, led = [] } of memory) {
    for (let at = 0; at + NUMBERS <= led.length; at += NUMBERS) {
      const [epoch, incarnation, after] = led.slice(at, at + NUMBERS) as [number, number, number]
      lineage.push({ epoch, leader: id, incarnation, after: after === 0 ? null : (after as Zxid) })
    }
  }
  lineage.sort((a, b) => a.epoch - b.epoch)
  return lineage.at(-1)?.epoch === currentEpoch ? lineage : []
}
