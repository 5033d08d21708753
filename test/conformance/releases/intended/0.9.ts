// The intended differences between 0.8 and 0.9. README.md says how to add one.
import { numbers } from '../programs/parts.ts'
import { becomes, growsBy, type Intended, intended, intendedIn } from './entries.ts'

export const IN_0_9: readonly Intended[] = [
  intendedIn('`timeout: 0`', / in free with \{timeout: 0\}$/, {
    'times of grants to the subject': [1010],
    'times of the signal of the subject': [5010],
    'outcome of the signal of the subject': ['LockLost released'],
    'times of the call of the subject': [5010],
    'outcome of the call of the subject': ['held'],
  }),
  intended(
    'only for an interval',
    'engines',
    {
      place: 'runner',
      isJob: false,
      retry: 0,
      runsOnce: false,
      inputs: ['no face', 'good', ...numbers(7).map(() => 'no face' as const), 'good'],
    },
    (difference, { place, inputs, retry, runsOnce }) => {
      const { name, after } = difference
      const learnt = inputs.indexOf('good', inputs.indexOf('no face'))
      const repeats = inputs.slice(learnt).filter((input) => input === 'no face').length
      if (place !== 'runner' || learnt < 0 || repeats === 0) return false
      // After its interval the error counts again, so other failures cost a runner or an extra run.
      if (name === 'loads') return growsBy(difference, { loads: Math.ceil((repeats * (retry + 1)) / 2) })
      const at = Number(name.match(/ of photos\.(\d+)$/)?.[1])
      if (!(at > learnt)) return false
      const mayMeetPoison = inputs.slice(learnt, at).includes('poison')
      // Without extra runs, the moment of a replacement decides which input meets a broken engine.
      if (name.startsWith('outcome')) return runsOnce && mayMeetPoison
      if (inputs[at] === 'good') return mayMeetPoison && Number(after) <= retry + 2
      return after === retry + 1 || after === retry + 2
    },
  ),
  intended(
    '`job.added` rejects',
    'schemas',
    { field: 'date', call: 'map', worker: 'own' },
    (difference, { field, call, worker }) =>
      call === 'map' && field === 'date' && worker === 'own' && becomes(difference, { outcome: 'JobIncomplete' }),
  ),
]
