/*
 * The states of a *run*, which is one attempt at a task by one worker. Its *phase* is how far it
 * has got. Its *status* is whether something has stopped it, which can happen in any phase.
 *
 * This file only computes states. RunLife (run-life.ts) holds them, and performs their effects.
 */
import type { RunEnd } from '../task-model/task-error.ts'

/**
 * The phases in their usual order, each with its steps and the phases that they lead to. The step
 * `end` is possible in every phase. A run that gets no slot commits too, to requeue its task.
 */
const PHASES = {
  /** The run reads its task, or waits for the next retry in place (held-task.ts). */
  preparing: { fetch: 'fetching', enqueue: 'waitingForSlot', start: 'running', commit: 'committing' },
  /** It fetches the files of its input. */
  fetching: { enqueue: 'waitingForSlot', commit: 'committing' },
  waitingForSlot: { grant: 'starting', dequeue: 'preparing' },
  /** It has a slot, and waits until the write that records its start has left the page. */
  starting: { start: 'running' },
  /** It has a slot, and calls the handler. */
  running: { release: 'finishing', commit: 'committing', backOff: 'preparing' },
  /** It has released its slot, and stores the files of its result or prepares its commit. */
  finishing: { commit: 'committing' },
  /** The transaction that stores its outcome and deletes its lease is in flight. */
  committing: { retry: 'finishing' },
  ended: {},
} as const

export type Phase = keyof typeof PHASES
export type Step = { [P in Phase]: keyof (typeof PHASES)[P] }[Phase] | 'end'

/** Returns undefined if the step comes too late, as that of an abandoned handler does. */
export function nextPhase(phase: Phase, step: Step): Phase | undefined {
  const steps: Partial<Record<Step, Phase>> = PHASES[phase]
  return step === 'end' ? 'ended' : steps[step]
}

/**
 * `abortCode` is the first reason to stop, which the handler's signal reports. `outcomeCode` is why
 * the run no longer waits for its handler, which decides what it writes.
 */
export type Status =
  | { readonly name: 'active'; readonly abortCode: null; readonly outcomeCode: null }
  /** The run keeps its slot, and gives its handler some time to end. */
  | { readonly name: 'cancelling'; readonly abortCode: 'Cancelled'; readonly outcomeCode: null }
  /** The handler has failed, but a batch may still store the results of its earlier items. */
  | { readonly name: 'timedOut'; readonly abortCode: 'Timeout'; readonly outcomeCode: 'Timeout' }
  /** The run stores no more results. This status is final. */
  | { readonly name: 'stopped'; readonly abortCode: RunEnd; readonly outcomeCode: RunEnd }

export const ACTIVE: Status = { name: 'active', abortCode: null, outcomeCode: null }

/** `GiveUp` means that the handler of a cancelled task has used up its time. */
export function nextStatus(status: Status, event: RunEnd | 'GiveUp'): Status {
  const code = event === 'GiveUp' ? 'Cancelled' : event
  switch (status.name) {
    case 'active':
      if (event === 'Cancelled') return { name: 'cancelling', abortCode: event, outcomeCode: null }
      if (event === 'Timeout') return { name: 'timedOut', abortCode: event, outcomeCode: event }
      return { name: 'stopped', abortCode: code, outcomeCode: code }
    case 'cancelling':
      return event === 'Cancelled' ? status : { ...status, name: 'stopped', outcomeCode: code }
    case 'timedOut':
      return event === 'Timeout' ? status : { ...status, name: 'stopped' }
    case 'stopped':
      return status
  }
}
