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
  failures: oneOf<number>(0, 0, 1, 2),
  takes: oneOf(0, 730),
  /** The call repeats the id of an earlier task, or the deduplication key of its group. */
  repeats: fc.oneof(
    { weight: 6, arbitrary: fc.constant(null) },
    { weight: 1, arbitrary: which },
    { weight: 1, arbitrary: oneOf('join', 'debounce', 'rerun') },
  ),
  /** In `addAll`, the task also depends on the previous or the next entry. */
  sibling: oneOf(0, 0, 0, -1, 1),
})

/** The tasks of one step are added without waiting for each other. */
const ADD = fc.record({
  kind: oneOf('add'),
  name: oneOf('a', 'a', 'b'),
  via: oneOf('add', 'addAll'),
  /** If false, the next step begins before the calls have resolved. */
  isAwaited: oneOf(true, true, false),
  tasks: fc.array(TASK, { minLength: 1, maxLength: 4 }),
})

/** A job whose items share the groups and the workers of the tasks. */
const ITEMS = fc.record({
  kind: oneOf('items'),
  group: oneOf('g', 'g', 'h', 'free'),
  source: oneOf('collection', 'iterator'),
  count: oneOf(1, 3),
  hasFile: oneOf(false, false, true),
  /** The group of a task that has the job in its `after`, if there is one. */
  follower: oneOf(null, 'g', 'h'),
})

/** A job over a job, one of whose items fails and is retried while that job runs. */
const CHAIN = fc.record({ kind: oneOf('chain'), hasId: fc.boolean(), failingItem: fc.nat(3) })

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
  { weight: 6, arbitrary: ADD },
  { weight: 2, arbitrary: ITEMS },
  { weight: 2, arbitrary: MAP },
  { weight: 1, arbitrary: CHAIN },
  { weight: 3, arbitrary: fc.record({ kind: oneOf('cancel', 'retry', 'delete'), which }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('worker'), names: oneOf('a', 'b', 'ab'), slots: oneOf(1, 3) }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('pass'), ms: oneOf(1000, 3000, 14_000) }) },
  { weight: 1, arbitrary: fc.record({ kind: oneOf('crash worker', 'crash leader'), which }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: oneOf('configure'), paused: fc.boolean(), concurrency: oneOf(undefined, 3) }),
  },
)

const SETTINGS = { stopOnFailure: fc.boolean(), keep: oneOf(0, 2, undefined), isInLeadersProcess: fc.boolean() }

export const PROGRAM = fc.record({
  ...SETTINGS,
  ordered: oneOf<string[]>(['g', 'h'], ['g'], []),
  steps: fc.array(STEP, { minLength: 4, maxLength: 18, size: 'max' }),
})

/** Short programs that only add to ordered groups, so that many calls overlap. */
export const ADDING_PROGRAM = fc.record({
  ...SETTINGS,
  ordered: oneOf<string[]>(['g', 'h']),
  steps: fc.array(fc.oneof(ADD, ADD, ITEMS), { minLength: 3, maxLength: 7, size: 'max' }),
})

/** A job of short items, which share batches, and which guests can run too. */
const ROWS = fc.record({ kind: oneOf('rows'), source: oneOf('collection', 'iterator'), takes: oneOf(100, 400) })

/** A new page pauses or resumes a job, and closes. */
const HOLD = fc.record({ kind: oneOf('pause job', 'pause job', 'resume job'), which })

const PAUSING_STEP = fc.oneof(
  { weight: 3, arbitrary: ROWS },
  { weight: 2, arbitrary: ITEMS },
  { weight: 6, arbitrary: HOLD },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('row worker'), place: oneOf('page', 'Web Worker', 'guest') }) },
  { weight: 1, arbitrary: fc.record({ kind: oneOf('reload'), names: oneOf('a', 'ab') }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('crash leader'), which: oneOf(0) }) },
  { weight: 4, arbitrary: fc.record({ kind: oneOf('pass'), ms: oneOf(1000, 3000) }) },
  { weight: 4, arbitrary: STEP },
)

/** Programs that pause jobs, among guests, reloads and changes of the leader. */
export const PAUSING_PROGRAM = fc.record({
  ...SETTINGS,
  ordered: oneOf<string[]>(['g'], [], []),
  steps: fc
    .tuple(ROWS, fc.array(PAUSING_STEP, { minLength: 8, maxLength: 18, size: 'max' }))
    .map(([rows, steps]) => [rows, ...steps]),
})

/** A call with the id of an earlier task, which is equal to the first call or differs in one way. */
const REPEAT = fc.record({
  kind: oneOf('repeat'),
  which,
  via: oneOf('add', 'addAll'),
  differs: oneOf(null, null, 'id', 'input', 'file', 'requires', 'after'),
})

const FAILING_ADD = fc.tuple(ADD, oneOf(0, 1, 2, 3)).map(([add, failures]) => ({
  ...add,
  tasks: add.tasks.map((task, at) => (at === 0 ? { ...task, failures } : task)),
}))

const RETRYING_STEP = fc.oneof(
  { weight: 4, arbitrary: FAILING_ADD },
  { weight: 3, arbitrary: REPEAT },
  { weight: 6, arbitrary: fc.record({ kind: oneOf('retry', 'retry', 'retry', 'cancel', 'delete'), which }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('result'), which }) },
  { weight: 1, arbitrary: fc.record({ kind: oneOf('retry all') }) },
  { weight: 2, arbitrary: fc.record({ kind: oneOf('pass'), ms: oneOf(3000, 3000, 14_000) }) },
  { weight: 1, arbitrary: fc.record({ kind: oneOf('crash leader'), which }) },
)

/** Programs whose tasks often fail, in a page or in Web Workers, and are retried or added again. */
export const RETRYING_PROGRAM = fc.record({
  ...SETTINGS,
  ordered: oneOf<string[]>(['g', 'h'], ['g'], []),
  steps: fc
    .tuple(
      fc.record({ kind: oneOf('task worker'), place: oneOf('page', 'Web Worker', 'Web Worker') }),
      FAILING_ADD,
      fc.array(RETRYING_STEP, { minLength: 10, maxLength: 20, size: 'max' }),
    )
    .map(([worker, add, steps]) => [worker, add, ...steps]),
})

type Generated<A> = A extends { generate(...args: never[]): { value: infer T } } ? T : never
export type Program = Generated<typeof PAUSING_PROGRAM | typeof RETRYING_PROGRAM>
export type Step = Program['steps'][number]
export type RepeatStep = Generated<typeof REPEAT>
export type AddStep = Generated<typeof ADD>
export type TaskStep = Generated<typeof TASK>
export type ItemsStep = Generated<typeof ITEMS>
export type ChainStep = Generated<typeof CHAIN>
export type RowsStep = Generated<typeof ROWS>
export type MapStep = Generated<typeof MAP>
