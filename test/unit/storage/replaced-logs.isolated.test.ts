import { expect, test } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { type EnsembleId, familyOf } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { FirstLog } from '../../../src/storage/fork.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { browser } from './browser.ts'

/** A browser with one open log, whose last entry is 0:2. */
async function withParent() {
  const { claim, databases } = browser()
  const first = await claim()
  const { ensemble: parent, entries } = first.recovered
  const child = familyOf(parent).padEnd(32, '0') as EnsembleId
  const config = entries[0] as Entry
  const log = { epoch: 1, from: makeZxid(0, 2), base: makeZxid(1, 0), config, snapshot: [utf8('tree')] }
  const move = (more: Partial<FirstLog> = {}) =>
    claim({ ensemble: child, fork: () => ({ ...log, ...more }), move: { parent, ignoresRunning: true } })
  const recover = () => claim({ ensemble: parent, fork: () => log })
  const oldLogs = async (): Promise<number> =>
    (await databases.databases()).filter(({ name }) => name?.match(`${parent}/\\d+$`)).length
  return { claim, first, child, move, recover, oldLogs }
}

test('the old log is deleted only when the new one is complete', async () => {
  const { first, move, oldLogs } = await withParent()
  await first.release()
  function* failing(): Iterable<Uint8Array> {
    yield utf8('tr')
    throw new Error('no space')
  }
  await expect(move({ snapshot: failing() })).rejects.toThrow('no space')
  expect(await oldLogs()).toBe(1)
  await move()
  expect(await oldLogs()).toBe(0)
})

test('the old logs stay while a tab holds one, and a later tab deletes them', async () => {
  const { claim, first, child, move, oldLogs } = await withParent()
  const second = await claim()
  await first.release()
  await move()
  expect(await oldLogs()).toBe(2)
  await second.release()
  await claim({ ensemble: child })
  expect(await oldLogs()).toBe(0)
})

test.each(['has an entry beyond the fork', 'was forked by recover'])('a log stays if it %s', async (why) => {
  const { claim, first, move, recover, oldLogs } = await withParent()
  await first.release()
  await (why.endsWith('recover') ? recover() : move({ from: makeZxid(0, 1) }))
  await claim()
  expect(await oldLogs()).toBe(1)
})
