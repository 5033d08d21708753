import { type Harness, isTaskHarness, TASK_RUNS } from './harness.ts'
import { RestoredRun } from './restored/run.ts'
import { live } from './run.ts'
import type { Shape } from './shape.ts'
import { TakeoverRun } from './takeover/run.ts'
import { VisitsRun } from './visits/run.ts'
import { walkOnce } from './walk-once.ts'
import { PausesRun } from './witness/pauses-run.ts'
import { SecretRun } from './witness/secret-run.ts'
import { witnessRun } from './witness/witness-run.ts'

/**
 * A part of a seed to play: only these of its faults (or of a walk's actions), with changes of the
 * shape.
 */
export interface Part {
  readonly only?: readonly string[]
  readonly shape?: Partial<Shape>
}

export interface Played {
  readonly failure: string | null
  readonly lines: readonly string[]
  /** The names of the faults that happened, which can be left out. */
  readonly faults: readonly string[]
  readonly shape: Shape | null
}

export async function playPart(harness: Harness, seed: number, part: Part): Promise<Played> {
  if (harness === 'walk') {
    const only = part.only === undefined ? undefined : new Set(part.only.map(Number))
    const { failure, trail, actions } = walkOnce(seed, only)
    return { failure, lines: trail, faults: actions.map(String), shape: null }
  }
  if (isTaskHarness(harness)) {
    const { failure, marks } = await TASK_RUNS[harness](seed)
    return { failure, lines: [JSON.stringify(marks)], faults: [], shape: null }
  }
  if (harness === 'restored' || harness === 'takeover') {
    const Run = harness === 'restored' ? RestoredRun : TakeoverRun
    const { failure, log, faults } = await new Run(seed, part.only ?? null).live()
    return { failure, lines: log, faults, shape: null }
  }
  if (harness === 'pauses') {
    const { failure, log, faults } = await new PausesRun(seed).live()
    return { failure, lines: log, faults, shape: null }
  }
  if (harness === 'visits' || harness === 'witness' || harness === 'secret') {
    const only = part.only ?? null
    const life =
      harness === 'visits'
        ? new VisitsRun(seed, only)
        : harness === 'secret'
          ? new SecretRun(seed, only)
          : witnessRun(seed, only)
    const { failure, log, faults } = await life.live()
    return { failure, lines: log, faults, shape: null }
  }
  const { failure, log, faults, shape } = await live(seed, { ...part, profile: harness, makeLog: true })
  return { failure, lines: log, faults, shape }
}

/** The broken rule, without the numbers in the message. */
export const kindOf = (failure: string): string =>
  (failure.split('\n')[0] ?? '').split(':')[0]?.replace(/\d+/g, '') ?? ''

export interface Shrunk {
  readonly part: Part
  readonly played: Played
  /** The number of faults before and after. */
  readonly faults: readonly [number, number]
  readonly runs: number
}

/**
 * Finds the same failure with as little as possible. First it leaves out faults (delta debugging:
 * halves, then smaller pieces), then it simplifies the shape. Resolves with null if the seed does
 * not fail.
 */
export async function shrink(
  harness: Harness,
  seed: number,
  runsMax = harness === 'walk' ? 4000 : 400,
): Promise<Shrunk | null> {
  const whole = await playPart(harness, seed, {})
  if (whole.failure === null) return null
  const kind = kindOf(whole.failure)
  let best: { part: Part; played: Played } = { part: { only: whole.faults }, played: whole }
  let runs = 0
  const try_ = async (part: Part): Promise<boolean> => {
    if (runs >= runsMax) return false
    runs++
    const played = await playPart(harness, seed, part)
    if (played.failure === null || kindOf(played.failure) !== kind) return false
    // Faults that no longer happened need not be named.
    const happened = new Set(played.faults)
    best = { part: { ...part, only: part.only?.filter((id) => happened.has(id)) ?? [] }, played }
    return true
  }

  for (let pieces = 2; ;) {
    const size = Math.ceil((best.part.only?.length ?? 0) / pieces)
    let less = false
    for (let at = 0; at < (best.part.only?.length ?? 0);) {
      const only = best.part.only ?? []
      if (await try_({ ...best.part, only: [...only.slice(0, at), ...only.slice(at + size)] })) less = true
      else at += size
    }
    if (runs >= runsMax || (size <= 1 && !less)) break
    if (size > 1) pieces *= 2
  }

  const { shape: drawn } = whole
  if (drawn !== null) {
    const { diskFaults } = drawn
    const plainer: readonly Partial<Shape>[] = [
      ...[1, 2, 3, 5].filter((size) => size < drawn.size).map((size) => ({ size })),
      { core: false },
      { diskFaults: { latency: 1, stall: 0, failure: 0 } },
      { diskFaults: { ...diskFaults, stall: 0 } },
      { diskFaults: { ...diskFaults, failure: 0 } },
      { latencyMin: 1, latencyMean: 1 },
      { snapshotEvery: 5000, historyEntriesMax: 20_000 },
      { rates: { ...drawn.rates, write: 2 } },
    ]
    for (const change of plainer) {
      const { shape } = best.part
      // The sizes are tried in ascending order, so the first one that fails is the smallest.
      if ('size' in change && shape?.size !== undefined) continue
      await try_({ ...best.part, shape: { ...shape, ...change } })
    }
  }
  return { ...best, faults: [whole.faults.length, best.part.only?.length ?? 0], runs }
}

/** The options that play this part again. */
export const optionsOf = ({ only, shape }: Part): string =>
  `${only === undefined ? '' : ` --only '${only.join()}'`}${shape === undefined ? '' : ` --shape '${JSON.stringify(shape)}'`}`
