// Builds one change of an option or a default at a time into today's sources, and expects the cases
// to notice it. The faults quote source text, so they run at night.
import { expect, test } from 'vitest'
import { HAS_HISTORY } from '../../fixtures/releases/built.ts'
import { LATEST_RELEASE } from '../../fixtures/releases/releases.ts'
import { type Fault, releasedBuild, todaysBuild } from './builds.ts'
import { observe } from './compare.ts'
import { unintended } from './intended.ts'
import { ALL_CASES } from './options.ts'

/** Each fault has the case that must notice it. */
const FAULTS: Readonly<Record<string, Fault & { case: string }>> = {
  'priorities are reversed': {
    file: 'src/task-model/task-facts.ts',
    from: 'priority: record.priority,',
    to: 'priority: -record.priority,',
    case: 'TaskQueue.add in competing with {priority: -1}',
  },
  'rate is ignored': {
    file: 'src/task-dispatcher/ready-tasks.ts',
    from: 'rate ? this.rates.readyAt(',
    to: 'false ? this.rates.readyAt(',
    case: 'QueueAdmin.configure in wide with {rate: {limit: 2, per: 5000}}',
  },
  'runAt is ignored': {
    file: 'src/task-model/task-facts.ts',
    from: 'record.runAt > 0 ? record.runAt :',
    to: '',
    case: 'TaskQueue.add in quick with {runAt: the Date at 7000}',
  },
  'the backoff never grows': {
    file: 'src/task-model/records/retry-policy.ts',
    from: "type === 'fixed' ? 1 : 2",
    to: '1',
    case: 'TaskQueue.add in failing with {retry: {max: 8}}',
  },
  'maxCrashes is 1 by default': {
    file: 'src/task-client/new-task.ts',
    from: 'options.maxCrashes ?? 3',
    to: 'options.maxCrashes ?? 1',
    case: 'TaskQueue.add in crashing with {}',
  },
  'keepFor is two days by default': {
    file: 'src/task-model/records/job-records.ts',
    from: 'KEEP_FOR_DEFAULT: number = 7',
    to: 'KEEP_FOR_DEFAULT: number = 2',
    case: 'TaskQueue.map in aging with {}',
  },
}

test.skipIf(!HAS_HISTORY).each(Object.entries(FAULTS))('the comparison fails if %s', async (_, fault) => {
  const one = ALL_CASES.find(({ name }) => name === fault.case) ?? expect.fail(`There is no case "${fault.case}".`)
  const before = await observe(releasedBuild(LATEST_RELEASE), one)
  const after = await observe(await todaysBuild(fault), one)
  expect(after['aborted']).toBeUndefined()
  expect(unintended(LATEST_RELEASE, one, before, after)).not.toEqual([])
})
