import { expect, it } from 'vitest'
import { type EnsembleId, type ReplicaId, type SessionId, sessionFromHex, sessionToHex } from '../../../src/base/ids.ts'
import { livenessLockOf, replicaLock, sessionLock } from '../../../src/base/liveness-locks.ts'
import { fc } from '../../fixtures/fast-check.ts'

const ensemble = 'a1'.repeat(16) as EnsembleId

it('a lock name identifies its session', async () => {
  await fc.assert(
    fc.property(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), (id) => {
      const session = id as SessionId
      const hex = sessionToHex(session)
      expect(hex).toMatch(/^[0-9a-f]{16}$/)
      expect(sessionFromHex(hex)).toBe(session)
      expect(livenessLockOf(ensemble, sessionLock(ensemble, hex))).toEqual({ kind: 'session', session })
    }),
  )
})

it('the name of the storage lock identifies its replica', () => {
  const replica = 853_164_886_522_113 as ReplicaId
  expect(livenessLockOf(ensemble, replicaLock({ ensemble, replica }))).toEqual({ kind: 'replica', replica })
})

it.each([
  '',
  'tabkeeper:name:found',
  `tabkeeper:${ensemble}:`,
  `tabkeeper:${ensemble}:0`,
  `tabkeeper:${ensemble}:01`,
  `tabkeeper:${ensemble}:1e3`,
  `tabkeeper:${ensemble}:session:12`,
  `tabkeeper:${ensemble}:session:000000000000000G`,
  `tabkeeper:${'b'.repeat(32)}:5`,
])('%j is not a liveness lock of this ensemble', (name) => {
  expect(livenessLockOf(ensemble, name)).toBeNull()
})
