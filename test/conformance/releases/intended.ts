// The differences from the latest release that are intended. A new release empties the list.
import { isDeepStrictEqual } from 'node:util'
import { type Difference, differences, type Observed } from './compare.ts'
import { numbers } from './programs/parts.ts'
import type { FamilyName, PlanOf, Program } from './programs.ts'

/** The step at which a hold's signal has aborted, and the cause. */
type Loss = readonly [number, string]

interface Runs {
  readonly program: Program
  readonly before: Observed
  readonly after: Observed
}

export interface Intended {
  /** Words from the row of docs/reference/upgrading.md that announces the change. */
  readonly row: string
  /** A program that shows the difference, so that no entry outlives its reason. */
  readonly example: Program
  /** Names the programs, the observations and their new values as narrowly as it can. */
  readonly allows: (difference: Difference, runs: Runs) => boolean
}

/** Creates an entry that applies only to the programs of one family. */
function intended<F extends FamilyName>(
  row: string,
  family: F,
  example: PlanOf<F>,
  allows: (difference: Difference, plan: PlanOf<F>, runs: Runs) => boolean,
): Intended {
  return {
    row,
    example: { family, plan: example } as Program,
    allows: (difference, runs) =>
      runs.program.family === family && allows(difference, runs.program.plan as PlanOf<F>, runs),
  }
}

const becomes = ({ name, after }: Difference, expected: Observed): boolean =>
  name in expected && isDeepStrictEqual(after, expected[name])

/** True for a cost that has grown by no more than its limit. */
const growsBy = ({ name, before, after }: Difference, limits: Readonly<Record<string, number>>): boolean =>
  name in limits && Number(after) - Number(before) <= Number(limits[name])

/** What `readJob` observes of a job that has all these results, and then perhaps one failed item. */
function wholeJob(name: string, values: readonly string[], failure?: string): Observed {
  const outcomes = failure ? [...values, failure] : values
  const done = values.length
  const total = outcomes.length
  return {
    ...Object.fromEntries(outcomes.map((outcome, at) => [`outcome of ${name}.${at}`, outcome])),
    [`loop of ${name}`]: failure ? 'TaskFailed' : 'undefined',
    [`result of ${name}`]: failure ? 'TaskFailed' : values,
    [`progress of ${name}`]: { total, open: 0, done, failed: total - done, cancelled: 0, inputs: 'stored' },
  }
}

const runsOf = (name: string, size: number, runs: number): Observed =>
  Object.fromEntries(numbers(size).map((at) => [`runs of ${name}.${at}`, runs]))

const SETUP = { place: 'runner', isJob: true, size: 3, isOrdered: false, runsOnce: false } as const
const VISITS = {
  keep: 3,
  keepFailed: 1000,
  keepForDays: null,
  size: 6,
  tasks: 0,
  daysAway: 8,
  deletes: false,
  hasDependent: false,
} as const

export const INTENDED: readonly Intended[] = [
  intended(
    'survives a short interruption',
    'holds',
    {
      shortTerms: null,
      steps: [
        { kind: 'lock', page: 0, lossPolicy: null, throws: false },
        { kind: 'reconnect', page: 0 },
      ],
    },
    ({ name, before = [], after }, { steps }) => {
      const request = steps[Number(name.match(/^losses of (\d+)$/)?.[1])]
      if (request === undefined || !('lossPolicy' in request) || request.lossPolicy !== null || request.page !== 0)
        return false
      const survive = ([step, cause]: Loss): Loss => [step, steps[step]?.kind === 'reconnect' ? 'released' : cause]
      return isDeepStrictEqual(after, (before as Loss[]).map(survive))
    },
  ),
  intended(
    'a leader whose function throws',
    'holds',
    { shortTerms: 'throw', steps: [] },
    (difference, { shortTerms }) => shortTerms === 'throw' && growsBy(difference, { milliseconds: 10_000 }),
  ),
  intended('Results stay longer', 'retention', { ...VISITS, state: 'open item' }, (difference, plan, { before }) => {
    const { state, size, keepForDays, hasDependent } = plan
    const hasFailed = state === 'failed item'
    const staysForFailure = hasFailed && (plan.keepFailed > 0 || before['kept results'] === size - 1)
    if (!(hasDependent || staysForFailure || (state === 'open item' && keepForDays === null))) return false
    const done = size - (state === 'incomplete' ? 2 : state.startsWith('done') ? 0 : 1)
    if (
      becomes(difference, {
        'job exists': true,
        'listed jobs': ['import'],
        'kept results': done,
        deletion: 'undefined',
      })
    )
      return true
    // A recurring job with a short `keepFor` must still start again.
    if (plan.deletes || (keepForDays !== null && !before['job exists'])) return false
    const rows = numbers(hasFailed ? done : size).map((at) => `row ${at} of visit ${at < done ? 1 : 2}`)
    return becomes(difference, {
      ...wholeJob('job', rows, hasFailed ? 'TaskFailed NonRetryable own: bad row' : undefined),
      ...runsOf('job', size, 1),
      'outcome of the dependent': [rows],
    })
  }),
  intended(
    'expired job as a whole',
    'retention',
    { ...VISITS, state: 'done before its iterator' },
    (difference, plan, { before }) => {
      const { state, size, keepForDays, daysAway } = plan
      const hasExpired = state.startsWith('done') && daysAway >= (keepForDays ?? 7) && !plan.hasDependent
      const wasHalfDeleted = before['job exists'] === true && Number(before['kept results']) < size
      const rows = numbers(size).map((at) => `row ${at} of visit 2`)
      const gone = { 'job exists': false, 'listed jobs': [], 'kept results': 0, deletion: undefined }
      return (
        hasExpired &&
        wasHalfDeleted &&
        becomes(difference, { ...gone, ...wholeJob('job', rows), ...runsOf('job', size, 2) })
      )
    },
  ),
  intended(
    'has completed no item of a job',
    'setups',
    { ...SETUP, trouble: 'phone and pause' },
    (difference, { trouble, isJob, size }) => {
      if (trouble !== 'phone and pause' || !isJob) return false
      const values = numbers(size).map((at) => `model ${at}`)
      // The items now run, which takes a second each.
      return (
        becomes(difference, { ...wholeJob('items', values), ...runsOf('items', size, 1) }) ||
        growsBy(difference, { milliseconds: 3000 + 1500 * size })
      )
    },
  ),
  intended(
    'only with the error of its own',
    'setups',
    { ...SETUP, trouble: 'password' },
    (difference, { trouble }) =>
      trouble === 'password' &&
      becomes(difference, { 'outcome of items.1': 'model 1', 'runs of items.1': 1, loads: 1 }),
  ),
  intended(
    'a success has directly followed',
    'engines',
    {
      place: 'runner',
      isJob: true,
      retry: 0,
      runsOnce: false,
      inputs: ['no face', 'good', 'no face', 'no face', 'good'],
    },
    ({ name, before, after }, { place, inputs, retry }) => {
      const hasEvidence = inputs.includes('no face') && inputs.includes('good', inputs.indexOf('no face'))
      if (place !== 'runner' || !hasEvidence) return false
      if (name === 'loads') return Number(after) < Number(before)
      if (!name.startsWith('runs of')) return false
      // An extra run is left out, or it goes to the eighth failure in a row.
      const at = Number(name.split('.')[1])
      const failuresInRow = (at - inputs.lastIndexOf('good', at)) * (retry + 1)
      return after === retry + 1 ? before === retry + 2 : after === retry + 2 && failuresInRow >= 8
    },
  ),
  intended(
    'accepts only the original input',
    'schemas',
    { field: 'date', call: 'add', worker: 'own' },
    (difference, { field, call, worker }) =>
      call !== 'map' && field === 'date' && worker === 'own' && becomes(difference, { outcome: 'BadArguments' }),
  ),
]

export const unintended = (program: Program, before: Observed, after: Observed): Difference[] =>
  differences(before, after).filter(
    (one) => one.name === 'aborted' || !INTENDED.some(({ allows }) => allows(one, { program, before, after })),
  )
