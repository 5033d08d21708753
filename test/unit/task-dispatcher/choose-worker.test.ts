import { expect, test } from 'vitest'
import { chooseWorker, type WorkerLoad } from '../../../src/task-dispatcher/choose-worker.ts'
import { timesToFinish } from '../tasks/time-to-finish.ts'

const worker = (wid: string, more: Partial<WorkerLoad> = {}): WorkerLoad => ({
  wid,
  slots: 4,
  labels: {},
  names: new Set(['a']),
  edition: 0,
  used: 0,
  failures: new Map(),
  served: 0,
  ...more,
})
const demand = { name: 'a', requires: {}, unfit: [] }

test.each([
  ['most free slots', [worker('x', { used: 2 }), worker('y', { used: 1 })], demand, '', 'y'],
  ['of equals the one served longest ago', [worker('x', { served: 5 }), worker('y', { served: 4 })], demand, '', 'y'],
  ['weighted by pace', [worker('fast', { used: 2 }), worker('y', { used: 1 })], demand, '', 'fast'],
  ['a full one never', [worker('fast', { used: 4 }), worker('y', { used: 3 })], demand, '', 'y'],
  ['none if all are full', [worker('x', { used: 4 }), worker('y', { slots: 0 })], demand, '', null],
  ['one that has the handler', [worker('x', { names: new Set(['b']) }), worker('y', { used: 3 })], demand, '', 'y'],
  [
    'one with the labels',
    [worker('x'), worker('y', { labels: { gpu: true }, used: 3 })],
    { ...demand, requires: { gpu: true } },
    '',
    'y',
  ],
  [
    'labels of another type do not fit',
    [worker('x', { labels: { gpu: 'true' } })],
    { ...demand, requires: { gpu: true } },
    '',
    null,
  ],
  [
    'the preferred worker of an affinity, however busy',
    [worker('x'), worker('y', { used: 3 }), worker('z')],
    demand,
    'k1',
    'y',
  ],
  [
    'another one when that is full',
    [worker('x', { used: 1 }), worker('y', { used: 4 }), worker('z')],
    demand,
    'k1',
    'z',
  ],
] as const)('%s', (_, workers, asked, affinity, wid) => {
  const timeFor = ({ wid }: WorkerLoad): number => (wid === 'fast' ? 50 : 100)
  expect(chooseWorker(workers, asked, { affinity, timeFor })?.wid ?? null).toBe(wid)
})

test('only a sample of thousands of free workers is compared', () => {
  let looked = 0
  const open = function* (): Generator<WorkerLoad> {
    for (; looked < 10_000; looked++) yield worker(`w${looked}`, { used: looked === 9 ? 0 : 1 })
  }
  expect(chooseWorker([], demand, {}, open())?.wid).toBe('w9')
  expect(looked).toBeLessThan(100)
})

test('a worker that a task avoids does not get it while another one is only busy', () => {
  const failed = worker('x')
  const busy = worker('y', { used: 4 })
  expect(chooseWorker([failed, busy], demand, { avoid: 'x' }, [failed])).toBe(null)
  expect(chooseWorker([failed], demand, { avoid: 'x' }, [failed])).toBe(failed)
})

test('when a worker leaves, only its own affinities move', () => {
  const workers = ['x', 'y', 'z', 'v'].map((wid) => worker(wid))
  const home = (key: string, all: readonly WorkerLoad[]) => chooseWorker(all, demand, { affinity: key })?.wid
  const homes = new Set<string | undefined>()
  for (let i = 0; i < 100; i++) {
    const before = home(`k${i}`, workers)
    homes.add(before)
    const after = home(
      `k${i}`,
      workers.filter(({ wid }) => wid !== 'z'),
    )
    if (before !== 'z') expect(after).toBe(before)
  }
  expect(homes.size).toBe(4)
})

test.each(['uniform', 'skewed', 'heterogeneous'] as const)(
  'tasks end no later than with random or round-robin assignment: %s',
  (load) => {
    const { ours, random, turns } = timesToFinish(load)
    expect(ours).toBeLessThanOrEqual(Math.min(random, turns) * 1.001)
  },
)
