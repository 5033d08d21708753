// The intended differences between 0.7 and 0.8. They excuse nothing in a comparison with 0.8.
import { isDeepStrictEqual } from 'node:util'
import type { Observed } from '../compare.ts'
import { numbers } from '../programs/parts.ts'
import { becomes, growsBy, type Intended, intended, intendedIn } from './entries.ts'

/** The step at which a hold's signal has aborted, and the cause. */
type Loss = readonly [number, string]

/**
 * What `readJob` observes of a job that has all these results, and then perhaps one failed item.
 */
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

export const IN_0_8: readonly Intended[] = [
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
  intendedIn('survives a short interruption', / in member with \{\}$/, {
    'times of the signal of the subject': [26_050],
  }),
  intendedIn('a leader whose function throws', /^Election.lead in throwing with \{rejoin: true\}$/, {
    'times of terms': [20, 480, 1190, 2400, 4600, 8810, 17_020, 33_230, 63_440, 93_640],
    'times of the call': [93_840],
  }),
  intendedIn('Dedup keys, groups and the keys', /^TaskQueue.add in the range of (group|dedup.key) /, { largest: 255 }),
]
