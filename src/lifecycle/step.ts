/**
 * Supervises the replica of one page. `step` takes a fact, and returns the next state and the
 * orders for its host. It uses no clock and no I/O. The host executes the orders synchronously and
 * in sequence, because a page that is being frozen or left runs no later task.
 *
 *     starting ⇄ running        starting, running, waiting → parked → starting
 *     starting ⇄ waiting ← running                     every state → ended
 */
import { unreachable } from '../base/assert.ts'
import { backoff } from '../base/backoff.ts'
import { KeeperError } from '../base/errors.ts'
import { Outdated } from '../base/version.ts'
import type { AbsenceKind } from './absence.ts'

/** The first and the longest pause between two starts, in milliseconds. */
const PAUSE_MS = 250
const PAUSE_MAX_MS = 8000
/**
 * The number of starts after which a visible page gives up its storage. A hidden page keeps trying,
 * because the system may deny it all storage until it is shown, unless the disk is full.
 */
const ATTEMPTS = 6
/** How often in a row a replica is restarted if each one fails again within `STABLE_MS`. */
const RESTARTS = 7
const STABLE_MS = 10_000

/** The progress towards the next replica. */
interface Start {
  /** True until the keeper's first replica runs. Its failure rejects `Keeper.open` immediately. */
  readonly isFirst: boolean
  /** True if the start must fail when this browser no longer has the ensemble's data. */
  readonly mustBeStored: boolean
  /** How many starts have failed because of the storage, and because of the worker's script. */
  readonly storageFailures: number
  readonly scriptFailures: number
  /** How many replicas in a row have failed soon after their start. */
  readonly relapses: number
}

export type State =
  | { readonly kind: 'starting'; readonly start: Start }
  | { readonly kind: 'running'; readonly since: number; readonly relapses: number }
  /** The page does not run, and has no worker. */
  | { readonly kind: 'parked'; readonly cause: 'frozen' | 'cached'; readonly start: Start }
  | { readonly kind: 'waiting'; readonly start: Start }
  /** `error` is null if the keeper was closed. */
  | { readonly kind: 'ended'; readonly error: KeeperError | null }

/** Times are in milliseconds, on a monotonic clock. */
export type Fact =
  /**
   * With `keepsReplica`, the page has no script from which it could start another worker offline.
   */
  | { readonly kind: 'frozen'; readonly keepsReplica: boolean }
  | { readonly kind: 'resumed' }
  /** The page enters the back/forward cache, where the browser may freeze it too. */
  | { readonly kind: 'cached' }
  | { readonly kind: 'shown' }
  | { readonly kind: 'started'; readonly now: number }
  | {
      readonly kind: 'startFailed'
      readonly error: KeeperError
      readonly isHidden: boolean
      readonly isOffline: boolean
    }
  | { readonly kind: 'waited' }
  /**
   * The replica has stopped, because another tab has taken its log over, or a better log is free.
   */
  | { readonly kind: 'otherLogNeeded' }
  /** The replica has stopped because of an error that a restart may cure. */
  | { readonly kind: 'failed'; readonly error: KeeperError; readonly now: number }
  /** The replica has stopped because of any other error. */
  | { readonly kind: 'died'; readonly error: KeeperError }
  | { readonly kind: 'closed' }

export type Order =
  /** Starts a replica once the last one has ended, and reports `started` or `startFailed`. */
  | { readonly kind: 'start'; readonly isFirst: boolean; readonly mustBeStored: boolean }
  /** Reports `waited` after this many milliseconds, or when the device is online. */
  | { readonly kind: 'wait'; readonly until: number | 'online' }
  /** Abandons the start or the wait that is under way, which then reports nothing. */
  | { readonly kind: 'cancel' }
  /** Ends the last worker as in a crash, or with a goodbye. */
  | { readonly kind: 'terminate' | 'leave' }
  /** Records what `judgeAbsence` needs, or acts on its verdict if an absence is recorded. */
  | { readonly kind: 'beginAbsence'; readonly absence: AbsenceKind }
  | { readonly kind: 'endAbsence' }
  /** Gives up the session, and emits a notice. */
  | { readonly kind: 'report'; readonly error: KeeperError }

export type Step = readonly [State, readonly Order[]]

const restart = (relapses: number, { mustBeStored = true } = {}): Start => ({
  isFirst: false,
  mustBeStored,
  storageFailures: 0,
  scriptFailures: 0,
  relapses,
})

/** Returns the first state, and the order that starts the first replica. */
export const begin = (): Step => starting({ ...restart(0), isFirst: true, mustBeStored: false })

export function step(state: State, fact: Fact): Step {
  if (state.kind === 'ended') return afterEnd(state, fact)
  switch (fact.kind) {
    case 'frozen':
    case 'cached':
      return onAway(state, fact)
    case 'resumed':
    case 'shown': {
      // Chromium resumes a cached page just before it shows it.
      const wakes = state.kind === 'parked' && (state.cause === 'frozen' || fact.kind === 'shown')
      const [next, orders] = wakes ? starting(state.start) : [state, []]
      return [next, [{ kind: 'endAbsence' }, ...orders]]
    }
    case 'started': {
      if (state.kind !== 'starting') return [state, []]
      const { isFirst, relapses } = state.start
      return [{ kind: 'running', since: isFirst ? Number.NEGATIVE_INFINITY : fact.now, relapses }, []]
    }
    case 'startFailed':
      return state.kind === 'starting' ? onStartFailed(state.start, fact) : [state, []]
    case 'waited':
      return state.kind === 'waiting' ? starting(state.start) : [state, []]
    case 'otherLogNeeded':
      // There is no backoff, because this can happen on every tab switch.
      return state.kind === 'running' ? starting(restart(state.relapses)) : [state, []]
    case 'failed':
      if (state.kind !== 'running') return [state, []]
      return onFailed(fact.error, fact.now - state.since < STABLE_MS ? state.relapses + 1 : 0)
    case 'died':
      return state.kind === 'running' ? ended(fact.error) : [state, []]
    case 'closed':
      return [{ kind: 'ended', error: null }, [{ kind: 'cancel' }]]
    default:
      return unreachable(fact)
  }
}

/**
 * Parks the replica. A worker that the browser suspended would keep its Web Locks from other tabs.
 */
function onAway(state: Exclude<State, { kind: 'ended' }>, fact: Extract<Fact, { kind: 'frozen' | 'cached' }>): Step {
  const cause = fact.kind
  if (state.kind === 'parked') return [cause === 'cached' ? { ...state, cause } : state, []]
  const crash: readonly Order[] = [{ kind: 'beginAbsence', absence: 'withoutReplica' }, { kind: 'terminate' }]
  if (state.kind !== 'running') return [{ kind: 'parked', cause, start: state.start }, [{ kind: 'cancel' }, ...crash]]
  if (fact.kind === 'cached') {
    // If the user signs out meanwhile, the keeper reports that and not a failure of its storage.
    const start = restart(state.relapses, { mustBeStored: false })
    return [{ kind: 'parked', cause, start }, [{ kind: 'leave' }, { kind: 'beginAbsence', absence: 'afterGoodbye' }]]
  }
  if (fact.keepsReplica) return [state, [{ kind: 'beginAbsence', absence: 'withReplica' }]]
  return [{ kind: 'parked', cause, start: restart(state.relapses) }, crash]
}

function onFailed(error: KeeperError, relapses: number): Step {
  if (relapses === 0) return starting(restart(relapses))
  if (relapses < RESTARTS) return waiting(restart(relapses), backoff(PAUSE_MS, relapses - 1, PAUSE_MAX_MS))
  if (error.code !== 'StorageFailed') return ended(error)
  const message = `The storage of this page still fails after ${RESTARTS} restarts (${error.message}). Check that the disk has space, and reload the page.`
  return ended(storageFailed(message, error))
}

/** Decides whether to try again. The cause of the restart makes no difference. */
function onStartFailed(start: Start, { error, isHidden, isOffline }: Extract<Fact, { kind: 'startFailed' }>): Step {
  if (start.isFirst) return [{ kind: 'ended', error }, []]
  if (error instanceof Outdated) return ended(error)
  switch (error.code) {
    case 'NoNode': {
      const message =
        'The data of this site was deleted in this browser, and the replica of this page with it. Reload the page.'
      return ended(storageFailed(message, error))
    }
    case 'StorageFailed': {
      const storageFailures = start.storageFailures + 1
      if (storageFailures < ATTEMPTS || (isHidden && !/quota/i.test(error.message)))
        return waiting({ ...start, storageFailures }, backoff(PAUSE_MS, storageFailures, PAUSE_MAX_MS))
      return ended(storageFailed(`The storage of this page has failed. It does not open again: ${error}`, error))
    }
    case 'WorkerFailed':
    case 'UpdateNeeded':
      // Without a usable copy of the worker's script, the page needs the network.
      if (isOffline) return waiting(start, 'online')
      return start.scriptFailures === 0 ? starting({ ...start, scriptFailures: 1 }) : ended(error)
    default:
      return ended(error)
  }
}

/** A closed keeper's worker may still be handing over, so the page's events still concern it. */
function afterEnd(state: Extract<State, { kind: 'ended' }>, fact: Fact): Step {
  if (state.error !== null) return [state, []]
  if (fact.kind === 'died') return ended(fact.error)
  if (fact.kind === 'cached') return [state, [{ kind: 'leave' }]]
  return [state, fact.kind === 'frozen' && !fact.keepsReplica ? [{ kind: 'terminate' }] : []]
}

const starting = (start: Start): Step => [
  { kind: 'starting', start },
  [{ kind: 'start', isFirst: start.isFirst, mustBeStored: start.mustBeStored }],
]

const waiting = (start: Start, until: number | 'online'): Step => [
  { kind: 'waiting', start },
  [{ kind: 'wait', until }],
]

const ended = (error: KeeperError): Step => [{ kind: 'ended', error }, [{ kind: 'report', error }]]

const storageFailed = (message: string, cause: KeeperError): KeeperError =>
  new KeeperError('StorageFailed', message, { cause })
