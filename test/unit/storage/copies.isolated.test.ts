import { expect, test } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { encodeRequest } from '../../../src/jute/protocol.ts'
import { SetAsideStore } from '../../../src/replica/service/set-aside-copies.ts'
import { readCopy, removeCopy, storedCopies } from '../../../src/storage/copies.ts'
import { A, create, Machine } from '../tree/ensemble.ts'
import { browser } from './browser.ts'

test('a tree that was set aside stays in the browser until it is removed, whatever becomes of the log', async () => {
  const { claim, databases } = browser()
  const first = await claim()
  const { ensemble } = first.recovered
  await first.log.keepCopy(makeZxid(3, 1), [utf8('one'), utf8('two')])
  await first.log.keepCopy(makeZxid(4, 1), [utf8('three')])
  await first.discard()
  expect(await storedCopies(databases, 'another shop', ensemble)).toEqual([])
  const kept = await storedCopies(databases, 'shop', ensemble)
  expect(kept).toHaveLength(2)
  const trees = await Promise.all(kept.map(({ id }) => readCopy(databases, id)))
  expect(trees.sort((a, b) => (a?.zxid ?? 0) - (b?.zxid ?? 0))).toEqual([
    { zxid: makeZxid(3, 1), chunks: [utf8('one'), utf8('two')] },
    { zxid: makeZxid(4, 1), chunks: [utf8('three')] },
  ])
  for (const { id } of kept) await removeCopy(databases, id)
  expect(await storedCopies(databases, 'shop', ensemble)).toEqual([])
  expect((await databases.databases()).some(({ name }) => name?.endsWith('/aside'))).toBe(false)
})

test('the nodes of a copy can be read', async () => {
  const { claim, databases } = browser()
  const { log, recovered, release } = await claim()
  const machine = Machine.withSessions()
  machine.request(A, create('/kept'))
  machine.applyAll()
  await log.keepCopy(machine.state.applied, machine.state.snapshot())
  const copies = new SetAsideStore(databases, 'shop', recovered.ensemble)
  const [copy] = await copies.list()
  const reads = ['/kept', '/other'].map((path) => encodeRequest(1, { kind: 'exists', path, watch: false }))
  const answers = await copies.answer(copy?.id ?? '', reads)
  expect(answers.map((answer) => answer !== null && answer.length > 20)).toEqual([true, false])
  await copies.remove(copy?.id ?? '')
  expect([await copies.list(), await copies.answer(copy?.id ?? '', reads)]).toEqual([[], [null, null]])
  await release()
})

test('the next copy has another id than one that was removed', async () => {
  const { claim, databases } = browser()
  const { log, recovered, release } = await claim()
  const keep = async (text: string): Promise<string> => {
    await log.keepCopy(makeZxid(3, 1), [utf8(text)])
    return (await storedCopies(databases, 'shop', recovered.ensemble))[0]?.id ?? ''
  }
  const removed = await keep('one')
  await removeCopy(databases, removed)
  // The id has the time in milliseconds.
  await new Promise((resolve) => setTimeout(resolve, 5))
  const next = await keep('two')
  expect(await readCopy(databases, removed)).toBeNull()
  await removeCopy(databases, removed)
  expect(await readCopy(databases, next)).toMatchObject({ chunks: [utf8('two')] })
  await release()
})

test('a copy is never opened in place of a log', async () => {
  const { claim } = browser()
  const first = await claim()
  await first.log.keepCopy(makeZxid(3, 1), [utf8('one')])
  await first.release()
  const again = await claim()
  expect(again.recovered.replica).toBe(first.recovered.replica)
})
