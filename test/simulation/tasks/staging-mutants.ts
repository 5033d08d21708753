import { editIn, type Mutant } from '../mutant.ts'
import { tested } from './task-mutants.ts'

const edit = editIn('src')

const shownBy =
  (test: string) =>
  (name: string, why: string, file: string, find: string, replace: string): Mutant =>
    tested(name, why, test, edit(file, find, replace))
const staging = shownBy('tasks/staging')
const forecast = shownBy('task-dispatcher/forecast')
const prefetch = shownBy('task-worker/prefetch')

/** Each mutant removes one rule of staging, of the pace, or of work stealing. */
export const STAGING_MUTANTS: readonly Mutant[] = [
  staging(
    'never-staged',
    'a lease for a free slot is never staged',
    'task-dispatcher/assignment',
    'isAhead || isStaged',
    'isAhead',
  ),
  staging(
    'slot-before-files',
    'a run takes its slot while it fetches',
    'task-worker/task-run',
    'if (staging !== null) await staging',
    '',
  ),
  staging(
    'shared-in-the-slot',
    "a job's shared file is fetched in a slot",
    'task-worker/run-slot',
    'if (job !== null) await',
    'if (job !== null && false) await',
  ),
  staging(
    'staged-has-a-timer',
    'a staged lease is taken back during its fetch',
    'task-dispatcher/state',
    '!this.#isStaged(run)',
    'true',
  ),
  staging(
    'fetched-in-vain',
    'a task whose files were fetched waits only a second for a slot',
    'task-worker/run-slot',
    'lease.queued.times.fetch === undefined ||',
    'true ||',
  ),
  staging(
    'paused-keeps-fetching',
    'a paused worker keeps the tasks whose files it fetches',
    'task-worker/session-worker',
    '(run) => run.life.isWaiting',
    '() => false',
  ),
  staging(
    'staged-behind-speculation',
    'a staged task waits for a speculative run',
    'task-worker/slots',
    'void this.#preempt()',
    'void 0',
  ),
  staging(
    'holders-unread',
    "the dispatcher ignores who holds a task's files",
    'task-dispatcher/choose-worker',
    'bytesFor?.(worker) ?? 0',
    '0',
  ),
  staging(
    'nothing-stolen',
    'an idle worker gets no task that another one has not started',
    'task-dispatcher/stealing',
    'time < endsIn &&',
    'false &&',
  ),
  staging(
    'ask-unheard',
    'a worker does not return a task that it is asked for',
    'task-worker/run-lease',
    "else if (this.marker === null) this.#life.stop('Closing')",
    '',
  ),
  staging(
    'guest-starts-twice',
    'a task that a guest has received is returned',
    'task-worker/run-lease',
    '|| this.queued.isHandedOver)',
    '|| false)',
  ),
  staging(
    'guest-gets-the-returned',
    'the input of a returned task is still sent to its guest',
    'task-worker/guests/served-guest',
    'isWanted: () => !sent.isAbandoned',
    'isWanted: () => true',
  ),
  staging(
    'guest-start-unwritten',
    "a guest's start is not recorded",
    'task-worker/guests/served-guest',
    'call.queued?.begin()',
    'void call',
  ),
  prefetch(
    'stolen-by-the-slow',
    'an idle worker takes a task that it would finish later',
    'task-dispatcher/stealing',
    'time < endsIn &&',
    '',
  ),
  prefetch(
    'recall-unasked',
    'the dispatcher takes a lease without asking its worker',
    'task-dispatcher/state',
    "if (run.state !== 'asked') asks",
    'if (false) asks',
  ),
  forecast(
    'lead-without-fetch',
    'a lease leaves no earlier for a worker that must fetch',
    'task-dispatcher/forecast',
    '+ (1 + MARGIN_SHARE) * fetch',
    '',
  ),
  forecast(
    'delivery-keeps-slot',
    'a run that delivers its result counts as having a slot',
    'task-dispatcher/forecast',
    'Math.max(0, counts.started - record.slots)',
    '0',
  ),
  forecast(
    'results-pile-up',
    'a worker gets tasks however many results it has not delivered',
    'task-dispatcher/forecast',
    'delivering > DELIVERING_MAX * slots',
    'false',
  ),
  forecast(
    'staged-without-bound',
    'a worker on a slow line fetches for ever more tasks',
    'task-dispatcher/forecast',
    'counts.fetching > slots &&',
    'false &&',
  ),
  forecast(
    'new-line-idles',
    'a new worker fetches nothing during its first task',
    'task-dispatcher/forecast',
    'first?.bytes &&',
    'false &&',
  ),
  forecast(
    'transfers-uncounted',
    "the tail rule counts only a worker's handler",
    'task-dispatcher/tail',
    'this.#forecast.timeFor(worker.wid, missingAt(worker).input)',
    'line.pace.duration',
  ),
  forecast(
    'first-fetch-forgotten',
    'a new worker seems fast once its first task has started',
    'task-dispatcher/tail',
    'value?.leasedAt',
    'value?.startsAt',
  ),
  forecast(
    'backlog-uncounted',
    'the tail rule ignores the results that a worker has yet to deliver',
    'task-dispatcher/tail',
    'worker.used * Math.max(0, deliver - lag)',
    '0',
  ),
  forecast(
    'size-ignored',
    'a large input seems to arrive as fast as the usual ones',
    'task-dispatcher/forecast',
    'Math.max(1, bytes / usual)',
    '1',
  ),
  forecast(
    'staged-forever',
    'a worker that cannot start a staged task gets it staged again',
    'task-dispatcher/assignment',
    '&& !line.hasRefused',
    '',
  ),
  forecast(
    'refused-ask-counts',
    'a recall follows a request that was not committed',
    'task-dispatcher/forecast',
    "if (run !== undefined) run.state = 'prefetched'",
    '',
  ),
]
