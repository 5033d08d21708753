import { expect, test } from 'vitest'
import type { Request } from '../../../src/jute/protocol.ts'
import { State } from '../../../src/tree/state.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { processorTime } from '../../fixtures/steady-time.ts'
import { A, below, create, Machine } from './ensemble.ts'

const STATS = '/zookeeper/quota/many/zookeeper_stats'

test('counting the nodes below a node takes the same time however many there are, or a small request could hold up every replica', () => {
  const machine = Machine.withSessions()
  machine.request(A, create('/many'))
  for (let at = 0; at < 20; at++)
    machine.request(A, { kind: 'multi', ops: Array.from({ length: 1000 }, (_, i) => create(`/many/${at}-${i}`)) })
  machine.request(A, create('/zookeeper/quota/many'))
  machine.applyAll()
  const again = [create(STATS), { kind: 'delete', path: STATS, version: -1 }] as const
  machine.request(A, { kind: 'multi', ops: Array.from({ length: 300 }, () => again).flat() })
  const began = processorTime()
  machine.applyAll()
  expect(processorTime() - began).toBeLessThan(500)
})

const path = fc.constantFrom('/a', '/a/b', '/a/b/c', '/a/b/c/d', '/a/e', '/f', '/f/g')
const request = fc.oneof(
  fc.tuple(path, fc.nat(9)).map(([at, length]): Request => create(at, 0, new Uint8Array(length))),
  fc
    .tuple(path, fc.nat(9))
    .map(([at, length]): Request => ({ kind: 'setData', path: at, data: new Uint8Array(length), version: -1 })),
  path.map((at): Request => ({ kind: 'delete', path: at, version: -1 })),
)

function expectCounted(state: State): void {
  for (const node of below(state, '/')) {
    const [, ...all] = below(state, node?.path ?? '')
    const bytes = all.reduce((sum, one) => sum + (one?.data?.length ?? 0), 0)
    expect([node?.children?.below ?? 0, node?.children?.bytes ?? 0]).toEqual([all.length, bytes])
  }
}

test('the count is right after any changes, before and after snapshots', async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(request, { maxLength: 15 }), { maxLength: 4 }), (rounds) => {
      let machine = Machine.withSessions()
      for (const requests of rounds) {
        const snapshot = machine.state.snapshot()
        for (const one of requests) machine.request(A, one)
        machine.applyAll()
        expectCounted(machine.state)
        expectCounted(State.restored(machine.state.applied, [...snapshot]))
        machine = machine.succeeded(State.restored(machine.state.applied, [...machine.state.snapshot()]))
      }
    }),
  )
})

test('very long quota limits are parsed once, and not at each write below them', () => {
  const machine = Machine.withSessions()
  const quota = '/zookeeper/quota/a'
  const text = `${'x=1,'.repeat(250_000)}countHardLimit=1`
  for (const at of ['/a', quota, `${quota}/zookeeper_stats`]) machine.request(A, create(at))
  machine.request(A, create(`${quota}/zookeeper_limits`, 0, Buffer.from(text)))
  machine.applyAll()
  const { quotas } = machine.state
  const began = processorTime()
  for (let write = 0; write < 50; write++) expect(quotas.exceeded('/a/b', 1, 0)).toBe(true)
  expect(processorTime() - began).toBeLessThan(1000)
  machine.request(A, {
    kind: 'setData',
    path: `${quota}/zookeeper_limits`,
    data: Buffer.from('countHardLimit=2'),
    version: -1,
  })
  machine.applyAll()
  expect(quotas.exceeded('/a/b', 1, 0)).toBe(false)
})
