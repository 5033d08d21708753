import { expect, test } from 'vitest'
import { fc } from '../../fixtures/fast-check.ts'
import { play } from './model/player.ts'
import { ADDING_PROGRAM, type AddStep, PROGRAM, type Program, type TaskStep } from './model/programs.ts'

test('the queue does only what a plain model of the guides allows', async () => {
  const property = fc.property(PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 8, endOnFailure: true })
})

test('ordered groups keep the order of overlapping calls, and let dependencies pass', async () => {
  const property = fc.property(ADDING_PROGRAM, async (program) => void expect(await play(program)).toEqual([]))
  await fc.assert(property, { seed: 1, numRuns: 15, endOnFailure: true })
})

/** The dispatcher follows a watch, as it does with ZooKeeper servers. */
const SETTINGS = { stopOnFailure: false, keep: 2, isInLeadersProcess: false } as const

test('drained() waits for the items that the last batch of a queue passes on', async () => {
  const rows = { kind: 'rows', source: 'iterator', takes: 400 } as const
  const steps: Program['steps'] = [rows, { kind: 'pause job', which: 0 }, rows, { kind: 'pause job', which: 1 }]
  expect(await play({ ...SETTINGS, ordered: [], steps })).toEqual([])
})

test('readAhead counts the items that have ended and were deleted while the inputs were compared', async () => {
  const map = { kind: 'map', id: 'j', keepFor: 0, batches: false, slowItem: 16 } as const
  const steps: Program['steps'] = [
    { kind: 'configure', paused: true, concurrency: undefined },
    { ...map, readAhead: Number.POSITIVE_INFINITY, pauseAt: 12, crashAfter: 0 },
    { ...map, readAhead: 4, pauseAt: 11, crashAfter: null },
  ]
  expect(await play({ ...SETTINGS, isInLeadersProcess: true, ordered: [], steps })).toEqual([])
})

const plain: TaskStep = {
  object: 0,
  group: 'g',
  priority: 0,
  timing: 'now',
  hasFile: false,
  after: [],
  runsAnyway: false,
  retries: 0,
  failures: 0,
  takes: 0,
  repeats: null,
  sibling: 0,
}
const add = (...tasks: TaskStep[]): AddStep => ({ kind: 'add', name: 'a', via: 'addAll', isAwaited: true, tasks })

test('a program names no dependency that retention may delete during the call', async () => {
  const steps: Program['steps'] = [
    { kind: 'task worker', place: 'page' },
    add(plain, plain),
    { kind: 'pass', ms: 14_000 },
    // This task ends while the next call stores its file, which makes the first task surplus.
    add({ ...plain, takes: 730 }),
    add({ ...plain, hasFile: true }, { ...plain, after: [0] }),
  ]
  expect(await play({ ...SETTINGS, ordered: ['g'], steps })).toEqual([])
})

test.each([0, 1] as const)(
  'a task whose dependency has failed stops its group once it is stored (next priority: %i)',
  async (priority) => {
    const steps: Program['steps'] = [
      { kind: 'task worker', place: 'Web Worker' },
      add({ ...plain, group: 'h', failures: 1 }),
      // The file delays both calls. The dispatcher then sees their tasks together, and one with
      // another priority need not wait for the blocked one, which has not failed yet.
      { ...add({ ...plain, hasFile: true, after: [0] }), isAwaited: false },
      add({ ...plain, priority }),
    ]
    expect(await play({ ...SETTINGS, stopOnFailure: true, ordered: ['g'], steps })).toEqual([])
  },
)

test('a task that runs anyway may start before retryDeadLetters has reached its dependency', async () => {
  const steps: Program['steps'] = [
    { kind: 'task worker', place: 'page' },
    add({ ...plain, failures: 1 }),
    add({ ...plain, group: 'h', after: [0] }),
    // Only the stopped group holds this task. The first task is retried before the second one.
    add({ ...plain, after: [1], runsAnyway: true }),
    { kind: 'retry all' },
  ]
  expect(await play({ ...SETTINGS, isInLeadersProcess: true, stopOnFailure: true, ordered: ['g'], steps })).toEqual([])
})
