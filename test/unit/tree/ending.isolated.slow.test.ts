// @module-tag full
import { expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import type { SessionId } from '../../../src/base/ids.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { Overlay } from '../../../src/tree/overlay.ts'
import { State } from '../../../src/tree/state.ts'
import { processorTime } from '../../fixtures/steady-time.ts'
import { A, create, Machine } from './ensemble.ts'

const EPHEMERAL = 1

test('all ephemeral nodes end with their session, even if a txn cannot list them, and also on a replica that began from a snapshot', () => {
  const machine = Machine.withSessions()
  const make = (path: string, data = '', flags = 0) => machine.request(A, create(path, flags, Buffer.from(data)))
  const limits = '/zookeeper/quota/q/zookeeper_limits'
  make('/q')
  make('/zookeeper/quota/q')
  make(limits, 'count=5', EPHEMERAL)
  make('/zookeeper/quota/q/zookeeper_stats')
  for (let i = 0; i < 20; i++) make(`/q/${'x'.repeat(60_000)}${i}`, '', EPHEMERAL)
  machine.applyAll()
  const [at, snapshot] = [machine.state.applied, machine.state.snapshot()]
  // The snapshot is being read now, so this node comes last in it.
  const txns = [machine.request(A, { kind: 'setData', path: limits, data: null, version: -1 })]
  machine.applyAll()
  const restored = State.restored(at, [...snapshot])
  txns.push(machine.ask({ kind: 'endSession', session: A }))
  expect(txns.at(-1)?.body).toEqual({ kind: 'closeSession', paths: [] })
  machine.applyAll()
  for (const [i, txn] of txns.entries()) restored.apply((at + i + 1) as Zxid, txn)
  expect([machine.state, restored].map(({ tree }) => [tree.get('/q')?.numChildren, tree.get(limits)])).toEqual([
    [0, undefined],
    [0, undefined],
  ])
  expect(restored.digest).toBe(machine.state.digest)
})

test('thousands of sessions that end together do not stall their leader', () => {
  const machine = new Machine()
  const sessions = Array.from({ length: 4000 }, (_, at) => BigInt(at + 1) as SessionId)
  const password = new Uint8Array(16)
  const began = processorTime()
  for (const session of sessions) {
    machine.ask({ kind: 'createSession', session, origin: Number(session), timeout: 5000, password, numberingId: 0 })
    for (let i = 0; i < 10; i++) machine.request(session, create(`/e${session}-${i}`, EPHEMERAL))
    machine.applyAll()
  }
  const made = processorTime()
  for (const session of sessions) machine.ask({ kind: 'endSession', session })
  // A comparison, because other work on the machine may slow down both.
  expect(processorTime() - made).toBeLessThan(made - began)
  machine.applyAll()
  expect(machine.state.tree.size).toBe(4)
})

test('a quota without limits counts nothing any more, also on a replica that began from a snapshot', () => {
  const machine = Machine.withSessions()
  const quota = '/zookeeper/quota/q'
  for (const path of ['/q', quota, `${quota}/zookeeper_limits`, `${quota}/zookeeper_stats`])
    machine.request(A, create(path))
  machine.request(A, { kind: 'delete', path: `${quota}/zookeeper_limits`, version: -1 })
  machine.applyAll()
  const { applied } = machine.state
  const restored = State.restored(applied, [...machine.state.snapshot()])
  expect(restored.tree.dataBytes).toBe(machine.state.tree.dataBytes)
  const txn = machine.request(A, create('/q/a'))
  machine.applyAll()
  restored.apply((applied + 1) as Zxid, txn)
  expect(restored.digest).toBe(machine.state.digest)
})

test('a deleted container is not looked at again, and its data no longer counts', () => {
  const machine = Machine.withSessions()
  const { tree } = machine.state
  const before = tree.dataBytes
  machine.request(A, { ...create('/c', 4, new Uint8Array(9)), kind: 'createContainer' })
  machine.applyAll()
  expect([tree.reapable.size, tree.dataBytes - before]).toEqual([1, 9])
  machine.request(A, { kind: 'delete', path: '/c', version: -1 })
  machine.applyAll()
  expect([tree.reapable.size, tree.dataBytes - before]).toEqual([0, 0])
})

test('a session that exists cannot be created again', () => {
  const machine = Machine.withSessions()
  const password = Uint8Array.of(6, 6, 6)
  machine.ask({ kind: 'createSession', session: A, origin: 66, timeout: 5000, password, numberingId: 0 })
  expect(machine.applyAll()).toMatchObject([{ error: ERROR_CODES.BadArguments }])
  expect(machine.state.sessions.get(A)?.password).toEqual(new Uint8Array(16))
})

test('a leader forgets what it prepared once it is applied', () => {
  const machine = Machine.withSessions()
  const config = '/zookeeper/config'
  const root = [{ scheme: 'super', id: '' }]
  const set = (version: number) => machine.request(A, { kind: 'setData', path: config, data: null, version }, root)
  set(-1)
  machine.applyAll()
  machine.state.applyConfig((machine.state.applied + 1) as Zxid, 'of the ensemble')
  const { version } = machine.state.tree.get(config) ?? { version: -1 }
  expect(set(version).body).toMatchObject({ kind: 'setData', version: version + 1 })
})

test('a container that has got a child since the leader found it empty stays', () => {
  const machine = Machine.withSessions()
  machine.request(A, { ...create('/c', 4), kind: 'createContainer' })
  machine.applyAll()
  const { czxid, mzxid } = machine.state.tree.get('/c') ?? { czxid: 0 as Zxid, mzxid: 0 as Zxid }
  machine.request(A, create('/c/a'))
  machine.ask({ kind: 'reap', path: '/c', czxid, mzxid })
  expect(machine.applyAll().map(({ error }) => error)).toEqual([0, ERROR_CODES.NotEmpty])
  expect(machine.state.tree.get('/c')?.numChildren).toBe(1)
})

test('request numbers are known only within their numbering, and only until their replies are forgotten', () => {
  const machine = Machine.numbering()
  machine.numbered(1, create('/a'))
  machine.renumber(6)
  expect(machine.numbered(1, create('/b')).body.kind).toBe('create')
  machine.applyAll()
  machine.numbered(2, create('/c'), 1)
  machine.applyAll()
  expect(machine.numbered(1, create('/d')).body).toMatchObject({ kind: 'error', code: ERROR_CODES.ConnectionLoss })
})

test('a prepared request is recognised even if the last numbering had the same number', () => {
  const machine = Machine.numbering()
  machine.numbered(1, create('/a'))
  machine.renumber(6)
  machine.numbered(1, create('/s-', 2))
  machine.applyAll(1)
  expect(machine.numbered(1, create('/s-', 2)).body.kind).toBe('again')
})

test('the journal is no longer than what is prepared and not applied', () => {
  const overlay = new Overlay(State.fresh())
  for (let zxid = 1; zxid <= 1000; zxid++) {
    overlay.setSession(zxid as Zxid, A, null)
    overlay.applied(zxid as Zxid)
  }
  expect(overlay.mark).toBeLessThan(2)
})

test('a reply larger than the limit for all replies is remembered alone', () => {
  const machine = Machine.numbering()
  const ops = Array.from({ length: 5000 }, (_, at) => create(`/m${at}`))
  machine.numbered(1, { kind: 'multi', ops })
  machine.applyAll()
  machine.numbered(1, { kind: 'multi', ops })
  const [again] = machine.applyAll()
  expect([again?.error, again?.outcomes.length]).toEqual([0, ops.length])
})

test('a restarted numbering forgets its earlier request numbers', () => {
  const machine = Machine.numbering()
  machine.numbered(1, create('/a'))
  machine.applyAll()
  machine.renumber(6)
  machine.renumber(5)
  expect(machine.numbered(1, create('/b')).body.kind).toBe('create')
})
