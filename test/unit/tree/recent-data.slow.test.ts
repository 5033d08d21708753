import { expect, test } from 'vitest'
import { State } from '../../../src/tree/state.ts'
import { A, create, Machine } from './ensemble.ts'

const data = (byte: number): Uint8Array => new Uint8Array(100).fill(byte)

function machineWith(nodes: number, size = 100): Machine {
  const machine = Machine.withSessions()
  for (let at = 0; at < nodes; at++) machine.request(A, create(`/${at}`, 0, new Uint8Array(size).fill(at % 200)))
  machine.applyAll()
  return machine
}

/** The memory behind the data of each znode. */
const buffersOf = ({ state: { tree } }: Machine, nodes: number): readonly ArrayBufferLike[] =>
  Array.from({ length: nodes }, (_, at) => tree.get(`/${at}`)?.data?.buffer ?? new ArrayBuffer(0))

test('data retains the buffer of its txn only until a few thousand others were written', () => {
  const buffers = buffersOf(machineWith(5000), 5000)
  expect(buffers.slice(0, 900).every(({ byteLength }) => byteLength === 100)).toBe(true)
  expect(buffers.at(-1)?.byteLength).toBeGreaterThan(100)
})

test('the txn memory that large data retains is limited', () => {
  const size = 10_000
  const buffers = buffersOf(machineWith(3000, size), 3000)
  const foreign = new Set(buffers.filter(({ byteLength }) => byteLength !== size))
  const bytes = [...foreign].reduce((sum, { byteLength }) => sum + byteLength, 0)
  expect(foreign.size).toBeGreaterThan(100)
  expect(bytes).toBeLessThan(20_000_000)
})

test('data is right at every time: read from the tree, from a snapshot taken before, and after deletions', () => {
  const machine = machineWith(500)
  const contents = (state: State) => Array.from({ length: 500 }, (_, at) => state.tree.get(`/${at}`)?.data?.[99])
  const [before, at, snapshot] = [contents(machine.state), machine.state.applied, machine.state.snapshot()]
  for (let round = 0; round < 3; round++) {
    for (let node = 0; node < 400; node++)
      machine.request(A, { kind: 'setData', path: `/${node}`, data: data(round), version: -1 })
    machine.request(A, { kind: 'delete', path: `/${round}`, version: -1 })
    machine.request(A, create(`/${round}`, 0, data(77)))
    machine.applyAll()
  }
  expect(contents(State.restored(at, [...snapshot]))).toEqual(before)
  expect(contents(machine.state)).toEqual(before.map((byte, node) => (node === 2 ? 77 : node < 400 ? 2 : byte)))
})
