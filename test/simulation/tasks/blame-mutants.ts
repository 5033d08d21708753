import { editIn, type Mutant } from '../mutant.ts'
import { tested } from './task-mutants.ts'

const edit = editIn('src/task-worker')

const runner = (name: string, why: string, ...edits: Mutant['edits']): Mutant =>
  tested(name, why, 'task-worker/runners/broken-runners', ...edits)
const setup = (name: string, why: string, ...edits: Mutant['edits']): Mutant =>
  tested(name, why, 'task-worker/failing-setups', ...edits)

/** Each mutant removes one rule that decides whose fault a failure is. */
export const BLAME_MUTANTS: readonly Mutant[] = [
  runner(
    'broken-runner-stays',
    'a runner is used again after its handler has thrown',
    edit('runners/runner-health', 'run.wasOffline && !isBroken', '!isBroken'),
  ),
  runner(
    'wear-fails-task',
    'a trap in a used runner is charged to its task',
    edit('runners/runner-health', 'if (run.mayBeWorn &&', 'if (false &&'),
  ),
  runner(
    'error-runs-twice',
    'an ordinary error in a used runner requeues its task',
    edit('runners/runner-health', '(run.isTrap || reportsTrap(failure))', 'true'),
  ),
  runner(
    'requeued-in-used-runner',
    'after a trap, a task takes any idle runner',
    edit('runners/worker-pool', 'record.needsNewRunner === true', 'false'),
  ),
  runner(
    'every-error-replaces-runner',
    'the special errors reload the model',
    edit('runners/runner-health', 'run.isFinal || isDeliberate(failure) || ', ''),
  ),
  runner(
    'offline-replaces-runner',
    'an error without a network reloads the model',
    edit('attempt', '() => blame.wasOffline', '() => false'),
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
    edit('runners/setups', 'failed.set(one.id, one)', 'void one'),
  ),
]
