import type { DiskFaults } from './disk.ts'
import type { Random } from './random.ts'

/** How often each fault happens, a second; 0 if it does not happen in this life. */
export interface Rates {
  readonly crash: number
  readonly reset: number
  readonly cut: number
  readonly freeze: number
  readonly stepDown: number
  /** Pages that close in good order. */
  readonly close: number
  /** Pages that are closed at once, and cannot wait for anything. */
  readonly leave: number
  /** Faults that wait until the protocol reaches a certain point. */
  readonly ambush: number
  readonly write: number
  /** Disks that go back to an earlier state. */
  readonly backwards: number
  /** Trees that differ although the logs agree. */
  readonly diverge: number
}

/** The parameters of one life. */
export interface Shape {
  /** The number of replicas, and of voters among them if possible. */
  readonly size: number
  readonly voters: 1 | 3 | 5
  /** Milliseconds until the faults end. */
  readonly duration: number
  readonly latencyMin: number
  readonly latencyMean: number
  readonly diskFaults: DiskFaults
  readonly rates: Rates
  readonly snapshotEvery: number
  readonly historyEntriesMax: number
  /** How many observers a leader or a follower accepts below itself. */
  readonly observersMax: number
  readonly sameBrowser: boolean
  /** Whether the pages are distributed over two browsers. */
  readonly twoBrowsers: boolean
  /** Whether only a core is healed at the end, and everything else stays broken. */
  readonly core: boolean
  /**
   * When a build with a later log format is deployed. Replicas that start afterwards have it. Null:
   * never.
   */
  readonly deployedAt: number | null
  /** Whether one of the replicas runs on a server. */
  readonly server: boolean
  /**
   * How often a second a page is hidden or shown again, and after how many milliseconds a hidden
   * leader hands over.
   */
  readonly hide: number
  readonly handoverAfterHidden: number
}

/**
 * Draws the parameters. Each fault is absent in many lives, so that the others are also seen alone.
 */
export function randomShape(random: Random, pages: Random, leaving: Random): Shape {
  const rare = (p: number, lo: number, hi: number, of = random): number => (of.is(p) ? lo * (hi / lo) ** of.real() : 0)
  return {
    size: random.is(0.05) ? random.int(8, 40) : random.pick([1, 2, 3, 3, 3, 4, 5, 6, 7]),
    voters: random.pick([1, 3, 3, 3, 5] as const),
    duration: random.int(8_000, 25_000),
    latencyMin: random.int(0, 3),
    latencyMean: random.pick([1, 1, 5, 20, 60, 300]),
    diskFaults: {
      latency: random.pick([1, 1, 3, 15, 60, 250]),
      stall: rare(0.3, 0.001, 0.03),
      failure: rare(0.2, 0.0001, 0.003),
    },
    rates: {
      crash: rare(0.6, 0.05, 1),
      reset: rare(0.5, 0.05, 1),
      cut: rare(0.5, 0.03, 0.5),
      freeze: rare(0.4, 0.03, 0.4),
      stepDown: rare(0.3, 0.03, 0.3),
      close: rare(0.3, 0.03, 0.5, pages),
      leave: rare(0.5, 0.05, 1, leaving),
      ambush: rare(0.4, 0.1, 2),
      write: random.pick([2, 20, 100]),
      backwards: rare(0.3, 0.03, 0.5),
      diverge: rare(0.1, 0.05, 0.3),
    },
    snapshotEvery: random.pick([5, 50, 5000]),
    historyEntriesMax: random.pick([3, 30, 20_000]),
    observersMax: random.pick([1, 1, 2, 8]),
    sameBrowser: random.is(0.5),
    twoBrowsers: leaving.is(0.4),
    core: random.is(0.5),
    deployedAt: random.is(0.3) ? random.int(0, 20_000) : null,
    server: random.is(0.3),
    hide: rare(0.5, 0.1, 1, pages),
    handoverAfterHidden: pages.pick([500, 500, 3000]),
  }
}
