import { expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/base/errors.ts'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { decodeReply, encodeRequest } from '../../../src/jute/protocol.ts'
import { deliverRecovered } from '../../../src/replica/delivery.ts'
import { NewestTree } from '../../../src/replica/service/newest-tree.ts'
import { Server } from '../../../src/sessions/server.ts'
import type { Claim } from '../../../src/storage/claim.ts'
import { openDatabase } from '../../../src/storage/database.ts'
import { databaseName } from '../../../src/storage/names.ts'
import { readLog } from '../../../src/storage/recover.ts'
import { MemoryJournals } from '../storage/journals.ts'
import { begin, browser, written } from './parent.ts'

/** Two sessions, `/kept`, `/mine`, and then `/kept/0` at 3:5 up to `/kept/9` at 3:14. */
const ENTRIES = written(10)
const at = (counter: number): Zxid => makeZxid(3, counter)

/** A browser whose tabs all have a log of one ensemble. */
function tabs() {
  const journals = new MemoryJournals()
  const { claim: claimWith, databases } = browser()
  const claim = (options = {}) => claimWith({ journals, ...options })
  const clock = { wall: 1_000_000 }
  const nameOf = ({ recovered }: Claim): string => databaseName('shop', recovered)
  /** Returns a function that reads the zxid of the tree that answers this tab, or null. */
  const reader = ({ recovered }: Claim) => {
    const own = new Server()
    own.restore(recovered.base, recovered.snapshot)
    deliverRecovered(own, recovered)
    const parts = { databases, journals, name: 'shop', self: recovered, own }
    const tree = new NewestTree({ ...parts, newServer: () => new Server(), wall: () => clock.wall })
    const ask = async (path: string) => {
      clock.wall += 5000
      const [reply] = await tree.answer([encodeRequest(1, { kind: 'getData', path, watch: false })])
      return reply ? decodeReply(reply).header : null
    }
    return { tree, ask, zxid: async () => (await ask('/'))?.zxid ?? null }
  }
  const create = async (name: string) => (await openDatabase(databases, name)).close()
  return { claim, databases, journals, nameOf, reader, create }
}

/** Appends the entries after `from` up to `last`, and records `committed`. */
const append = ({ log }: Claim, from: number, last: number, committed: number) =>
  log.write([{ kind: 'append', entries: ENTRIES.slice(from, last) }], { relaxed: false, committed: at(committed) })

/** Records that epoch 3 was led by this run of replica 7. */
const ledBy = ({ log }: Claim, incarnation: number) => {
  const memory = [{ id: 7 as ReplicaId, acceptedEpoch: 0, currentEpoch: 0, zxid: 0 as Zxid, led: [3, incarnation, 2] }]
  const changes = [
    { kind: 'currentEpoch', epoch: 3 },
    { kind: 'remember', of: memory },
  ] as const
  return log.write(changes, { relaxed: false, committed: 0 as Zxid })
}

test("reads another tab's log only up to its recorded commit, changes nothing, and follows it", async () => {
  const { claim, databases, nameOf, reader } = tabs()
  const other = await claim()
  const { ask, zxid } = reader(await claim())
  expect(await zxid()).toBeNull()
  await append(other, 0, 8, 6)
  const stored = async () => {
    const db = await openDatabase(databases, nameOf(other))
    return [db.version, (await readLog(db).finally(() => db.close()))?.recovered]
  }
  const before = await stored()
  expect(await ask('/kept/1')).toMatchObject({ err: 0, zxid: at(6) })
  expect(await ask('/kept/2')).toMatchObject({ err: ERROR_CODES.NoNode })
  expect(await stored()).toEqual(before)
  await append(other, 8, 10, 9)
  await other.release()
  expect(await zxid()).toBe(at(9))
})

test('reads the entries of a journal, and does without one that cannot be read', async () => {
  const { claim, journals, reader } = tabs()
  const other = await claim()
  await expect.poll(() => journals.opened).toBe(1)
  await other.log.write([], { relaxed: false, committed: 0 as Zxid })
  await other.log.write(
    [
      { kind: 'currentEpoch', epoch: 3 },
      { kind: 'append', entries: ENTRIES.slice(0, 5) },
    ],
    { relaxed: false, committed: at(5) },
  )
  const tab = await claim()
  const [first, second] = [reader(tab), reader(tab)]
  const changes = [{ kind: 'append', entries: ENTRIES.slice(5, 9) }] as const
  expect(other.log.writeNow?.(changes, { relaxed: false, committed: at(8) })).toBe(true)
  expect(await first.zxid()).toBe(at(8))
  journals.refusal = new Error('in use')
  expect(await second.zxid()).toBeGreaterThanOrEqual(at(5))
})

test('takes the newest log that is intact, and its own tree once the replica serves', async () => {
  const { claim, databases, nameOf, reader } = tabs()
  const [old, newer, damaged, own] = [await claim(), await claim(), await claim(), await claim()]
  await append(old, 0, 5, 5)
  await append(newer, 0, 7, 7)
  await append(damaged, 0, 4, 4)
  await append(damaged, 4, 9, 9)
  await damaged.release()
  const db = await openDatabase(databases, nameOf(damaged))
  await db.delete('log', at(1))
  db.close()
  const { tree, zxid } = reader(own)
  expect(await zxid()).toBe(at(7))
  tree.changed({ serving: true })
  expect(await zxid()).toBeNull()
})

test('never reads a log that is forgotten, or one of another ensemble', async () => {
  const { claim, nameOf, reader, create } = tabs()
  const [forgotten, own] = [await claim(), await claim()]
  await append(forgotten, 0, 9, 9)
  await append(await claim({ create: 'always' }), 0, 9, 9)
  await create(`${nameOf(forgotten)}/forgotten`)
  expect(await reader(own).zxid()).toBeNull()
})

test('stops reading when its own log is forgotten', async () => {
  const { claim, reader, create } = tabs()
  await append(await claim(), 0, 9, 9)
  const { zxid } = reader(await claim())
  expect(await zxid()).toBe(at(9))
  await create('tabkeeper/shop/forgotten-1')
  expect(await zxid()).toBeNull()
})

test('never reads a log that a fork has replaced', async () => {
  const { claim, reader } = tabs()
  const parent = await claim()
  const { ensemble } = parent.recovered
  await append(parent, 0, 9, 9)
  await parent.release()
  await claim({ ensemble, fork: begin })
  await claim({ ensemble })
  expect(await reader(await claim({ ensemble })).zxid()).toBeNull()
})

test.each([
  ['has the later leader', 200, false],
  ['has set its earlier history aside', 50, true],
])('of two histories, reads the shorter one if its log %s', async (_, incarnation, hasCopy) => {
  const { claim, nameOf, reader, create } = tabs()
  const [lost, won, empty] = [await claim(), await claim(), await claim()]
  await append(lost, 0, 12, 12)
  await ledBy(lost, 100)
  await append(won, 0, 6, 6)
  await ledBy(won, incarnation)
  if (hasCopy) await create(`${nameOf(won)}/aside`)
  expect(await reader(empty).zxid()).toBe(at(6))
  await lost.release()
  const reopened = await claim()
  expect(reopened.recovered.committed).toBe(at(12))
  expect(await reader(reopened).zxid()).toBe(at(6))
})

test('reads no other log while one that was set aside is still empty', async () => {
  const { claim, nameOf, reader, create } = tabs()
  const [lost, own] = [await claim(), await claim()]
  await append(lost, 0, 12, 12)
  await create(`${nameOf(own)}/aside`)
  expect(await reader(own).zxid()).toBeNull()
})

test.each(['forgotten', 'replaced', 'set aside'])('does not read its own data if that is %s', async (fate) => {
  const { claim, nameOf, reader, create } = tabs()
  const [first, other] = [await claim(), await claim()]
  const { ensemble } = first.recovered
  await append(first, 0, 9, 9)
  await Promise.all([first.release(), other.release()])
  const own = await claim()
  const { zxid } = reader(own)
  expect(await zxid()).toBe(at(9))
  await own.release()
  if (fate === 'replaced') await claim({ ensemble, fork: begin })
  else await create(fate === 'forgotten' ? `${nameOf(own)}/forgotten` : `${nameOf(other)}/aside`)
  expect(await zxid()).toBeNull()
})
