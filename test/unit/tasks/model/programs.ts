// Generates programs: sequences of public calls, faults and pauses.
import { fc } from '../../../fixtures/fast-check.ts'

const oneOf = fc.constantFrom
/** Selects an earlier task or a worker, modulo their number. */
const which = fc.nat(20)

const TASK = fc.record({
  object: oneOf(0, 1),
  group: oneOf('g', 'g', 'g', 'h', 'free'),
  priority: oneOf(0, 0, 0, 1),
  timing: oneOf('now', 'now', 'now', 'delay', 'runAt', 'debounce'),
  hasFile: oneOf(false, false, true),
  after: fc.oneof(fc.constant([]), fc.array(which, { maxLength: 2 })),
  runsAnyway: fc.boolean(),
  retries: oneOf(0, 1),
  failures: oneOf(0, 0, 1, 2),
  takes: oneOf(0, 730),
})

/** The tasks of one step are added without waiting for each other. */
const ADD = fc.record({
  kind: oneOf('add'),
  name: oneOf('a', 'a', 'b'),
  tasks: fc.array(TASK, { minLength: 1, maxLength: 3 }),
})

const MAP = fc.record({
  kind: oneOf('map'),
  id: oneOf('j', 'j', 'k'),
  keepFor: oneOf(0, 0, 1e9),
  batches: fc.boolean(),
  readAhead: oneOf(4, Number.POSITIVE_INFINITY),
  /** The source pauses before this input, and this item takes long. Both may be beyond the end. */
  pauseAt: fc.nat(30),
  slowItem: fc.nat(30),
  /** When the page crashes, in milliseconds after the call. */
  crashAfter: oneOf(null, 0, 15_000),
})

const STEP = fc.oneof(
  { weight: 5, arbitrary: ADD },
  { weight: 2, arbitrary: MAP },
  { weight: 3, arbitrary: fc.record({ kind: oneOf('cancel', 'retry', 'delete'), which }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('worker'), names: oneOf('a', 'b', 'ab'), slots: oneOf(1, 3) }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('pass'), ms: oneOf(1000, 3000, 14_000) }) },
  { weight: 1, arbitrary: fc.record({ kind: oneOf('crash worker', 'crash leader'), which }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: oneOf('configure'), paused: fc.boolean(), concurrency: oneOf(undefined, 3) }),
  },
)

export const PROGRAM = fc.record({
  ordered: oneOf<string[]>(['g', 'h'], ['g'], []),
  stopOnFailure: fc.boolean(),
  keep: oneOf(0, 2, undefined),
  isInLeadersProcess: fc.boolean(),
  steps: fc.array(STEP, { minLength: 4, maxLength: 18, size: 'max' }),
})

type Generated<A> = A extends { generate(...args: never[]): { value: infer T } } ? T : never
export type Program = Generated<typeof PROGRAM>
export type Step = Generated<typeof STEP>
export type AddStep = Generated<typeof ADD>
export type MapStep = Generated<typeof MAP>
