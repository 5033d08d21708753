import { editIn, type Mutant } from '../mutant.ts'
import { tested } from './task-mutants.ts'

const edit = editIn('src/task-worker')

const runner = (name: string, why: string, ...edits: Mutant['edits']): Mutant =>
  tested(name, why, 'tasks/broken-runners', ...edits)
const setup = (name: string, why: string, ...edits: Mutant['edits']): Mutant =>
  tested(name, why, 'tasks/failing-setups', ...edits)

/** Each mutant removes one rule that decides whose fault a failure is. */
export const BLAME_MUTANTS: readonly Mutant[] = [
  runner(
    'broken-runner-stays',
    'a runner is used again after two different tasks have failed in it',
    edit('runner-health', 'row !== undefined && row.id !== id', 'false'),
  ),
  runner(
    'wear-fails-task',
    'a trap in a used runner is charged to its task',
    edit('runner-health', 'run.isUsed && isTrap(failure)', 'false'),
  ),
  runner(
    'bad-row-runs-twice',
    'every second input of a row of bad ones gets an extra run',
    edit('runner-health', '|| evidence.isDistrusted', ''),
  ),
  runner(
    'extra-run-in-used-runner',
    'an extra run takes any idle runner',
    edit('worker-pool', 'record.needsNewRunner === true', 'false'),
  ),
  runner(
    'every-error-replaces-runner',
    'harmless errors reload the model',
    edit('runner-health', 'known !== undefined && known.left > 0', 'false'),
  ),
  runner(
    'harmless-for-ever',
    'an error is harmless again although no new runner has thrown it',
    edit('runner-health', ' && !run.isUsed) {', ') {'),
  ),
  runner(
    'long-interval-hides-broken-runner',
    'failures in a row use up the interval of a harmless error no faster than others',
    edit('runner-health', '2 ** (length - 1)', '1'),
  ),
  tested(
    'failures-use-reserve',
    'failed attempts use up the reserve of a full disk',
    'replica/drain',
    edit('write-outcome', 'first.isFailure === true', 'false'),
  ),
  setup(
    'unproven-device-fails-items',
    'a device that has completed no item fails items whose model has loaded elsewhere',
    edit('job-devices', "places.has('elsewhere')", 'false'),
  ),
  setup(
    'setup-fails-early',
    'a setup fails its tasks before it has failed for 30 s',
    edit('setup-failures', 'first.beganAt - since >= SETUP_PATIENCE', 'first.beganAt > since'),
  ),
  setup(
    'setup-fails-despite-others',
    "one device's setup fails tasks that another worker can run",
    edit('blame', 'workers?.every(hasGivenUp)', 'workers?.some(hasGivenUp)'),
  ),
  setup(
    'download-for-each-item',
    'each item loads a failed setup again',
    edit('setups', 'failed.set(one.id, one)', 'void one'),
  ),
]
