import 'fake-indexeddb/auto'
import { expect, it } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { type Claim, type ClaimOptions, claimIdentity } from '../../../src/storage/claim.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { browser, demandReadable } from './browser.ts'
import { MemoryJournals } from './journals.ts'
import { MemoryLocks } from './locks.ts'

const STRICT = { relaxed: false, committed: 0 as Zxid }
const txn = (counter: number): Entry => ({ zxid: makeZxid(1, counter), kind: 'txn', bytes: utf8(`txn ${counter}`) })
const append = ({ log }: Claim, ...entries: Entry[]) => log.write([{ kind: 'append', entries }], STRICT)
const last = ({ recovered }: Pick<Claim, 'recovered'>) => recovered.entries.at(-1)?.zxid

const allowsJournal = ({ kind }: Entry) => kind === 'config'

/** Pages of one browser whose logs have journals. */
function pagesWithJournals() {
  const journals = new MemoryJournals()
  const { databases, ...here } = browser()
  let locks = new MemoryLocks()
  const claim = async (options: Partial<ClaimOptions> = {}): Promise<Claim> => {
    const claimed = await here.claim({ locks, journals, allowsJournal, ...options })
    // Waits for the write that starts the use of the journal.
    await claimed.log.write([], STRICT)
    return claimed
  }
  /** All pages die at once: what is in the journals is not moved to IndexedDB. */
  const crash = (): void => {
    locks = new MemoryLocks()
    journals.takeAway()
  }
  const take = ({ recovered }: Claim, more: Partial<ClaimOptions> = {}) =>
    claimIdentity({ name: 'shop', databases, locks, demandReadable, journals, allowsJournal, ...more }, recovered)
  return { journals, databases, claim, crash, take }
}

/** Two voters. The second one has more entries, but the last of them only in its journal. */
async function twoVoters(here: ReturnType<typeof pagesWithJournals>) {
  const [first, second] = [await here.claim(), await here.claim()]
  const ids = [first, second].map(({ recovered }) => recovered.replica).join(',')
  const both: Entry = { zxid: makeZxid(1, 1), kind: 'config', bytes: utf8(ids) }
  await append(first, both, txn(2))
  await append(second, ...first.recovered.entries, both)
  await second.log.write([], STRICT)
  await append(second, txn(2), txn(3))
  return { first, second }
}

it('a page opens the most recent log, counting what its journal holds, and gets those entries, too', async () => {
  const here = pagesWithJournals()
  const { first, second } = await twoVoters(here)
  here.crash()
  const again = await here.claim()
  expect([again.recovered.replica, last(again)]).toEqual([second.recovered.replica, makeZxid(1, 3)])
  expect(last(await here.claim())).toBe(makeZxid(1, 2))
  expect(first.recovered.replica).not.toBe(second.recovered.replica)
})

it('a tab that adopts a dead voter gets all entries of its journal', async () => {
  const here = pagesWithJournals()
  const { second } = await twoVoters(here)
  here.crash()
  const taken = await here.take(second)
  expect(taken && last(taken)).toBe(makeZxid(1, 3))
})

it('a fork begins with the entries of the journal, too', async () => {
  const here = pagesWithJournals()
  const { second } = await twoVoters(here)
  here.crash()
  const parents: (Zxid | undefined)[] = []
  const forked = await here.claim({
    ensemble: second.recovered.ensemble,
    fork: (parent) => {
      parents.push(last({ recovered: parent }))
      return {
        epoch: 2,
        from: last({ recovered: parent }) as Zxid,
        base: makeZxid(2, 2),
        config: parent.entries[0] as Entry,
        snapshot: [],
      }
    },
  })
  expect([parents, forked.recovered.forkedFrom?.zxid]).toEqual([[makeZxid(1, 3)], makeZxid(1, 3)])
})

it('while a journal is unreadable, no log is opened, no ensemble is created, and nothing changes', async () => {
  const here = pagesWithJournals()
  const only = await here.claim()
  await append(only, txn(1))
  here.crash()
  here.journals.refusal = new DOMException('storage is blocked', 'SecurityError')
  const before = await here.databases.databases()
  await expect(here.claim()).rejects.toMatchObject({ code: 'StorageFailed' })
  expect(await here.databases.databases()).toEqual(before)
  here.journals.refusal = null
  expect(last(await here.claim())).toBe(makeZxid(1, 1))
})

it('deleting a log also deletes its journal', async () => {
  const here = pagesWithJournals()
  const only = await here.claim()
  await append(only, txn(1))
  expect(here.journals.files.size).toBe(1)
  await only.discard()
  expect(here.journals.files.size).toBe(0)
})

it('the log of a running tab counts as unused until its journal holds a write', async () => {
  const here = pagesWithJournals()
  const isUnused = ({ entries }: Claim['recovered']) => entries.length === 2
  const first = await here.claim({ isUnused })
  expect((await here.claim({ isUnused })).joinsUnused).toBe(true)
  await append(first, txn(1))
  expect((await here.claim({ isUnused })).joinsUnused).toBe(false)
})

it('an adoption that is aborted while storage does not answer leaves the identity to the next one', async () => {
  const here = pagesWithJournals()
  const { second } = await twoVoters(here)
  here.crash()
  const timeout = new AbortController()
  const journals = new MemoryJournals()
  journals.read = () => new Promise(() => timeout.abort(new Error('too late')))
  await expect(here.take(second, { journals, signal: timeout.signal })).rejects.toThrow('too late')
  await expect.poll(() => here.take(second).then((taken) => taken && last(taken))).toBe(makeZxid(1, 3))
})

it('a log whose journal was deleted after a survey is not preferred for the entries that it had', async () => {
  const here = pagesWithJournals()
  const { first, second } = await twoVoters(here)
  await first.release()
  here.crash()
  // This claim surveys both logs, and opens neither.
  await (await here.claim({ ensemble: 'f'.repeat(32) as typeof first.recovered.ensemble })).discard()
  await here.journals.remove(second.recovered)
  expect((await here.claim()).recovered.replica).toBe(first.recovered.replica)
})
