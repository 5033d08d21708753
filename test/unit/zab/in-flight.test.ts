import { expect, test } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import { witnessId } from '../../../src/base/witness-id.ts'
import { configEntry, ENSEMBLE, leading, Subject, start, z } from './subject.ts'

test.each([
  ['a page', 1, LIMITS.proposalsInFlightBytesMax],
  ['a witness, whose server has only a small reserve', witnessId(ENSEMBLE, 0), LIMITS.witnessInFlightBytesMax],
])('a leader limits its uncommitted bytes if the third voter is %s', (_, third, limit) => {
  const config = configEntry(
    z(0, 1),
    [2, 3, third].toSorted((a, b) => a - b),
  )
  const subject = new Subject({ ...start, entries: start.entries.with(0, config) }, { proposalsInFlightMax: 100 })
  leading('broadcast', subject)
  const request = new Uint8Array(500_000)
  const orders = subject.tell({ kind: 'requested', requests: Array.from({ length: 50 }, () => request) })
  expect(orders.filter(({ kind }) => kind === 'prepare')).toHaveLength(Math.ceil(limit / request.length))
})
