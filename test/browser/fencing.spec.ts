// A page takes over the log of a running page, which can then no longer write.
import { recordedSince } from '../fixtures/recordings.ts'
import { type Owner, openAs } from './fencing-owners.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspect } from './in-page.ts'
import { gateIfLatest, restore } from './recordings.ts'

/** Each kind of owner follows and precedes both kinds. The founder allows a journal. */
const OWNERS: readonly Owner[] = ['mark', 'mark', 'version', 'version', 'mark']

const create = (page: Page, path: string): Promise<string> =>
  page.evaluate(
    (at) =>
      window.keeper.create(at).then(
        () => 'confirmed',
        ({ code }) => String(code),
      ),
    path,
  )

/** Writes until a write is found in the journal. */
const untilJournaled = (page: Page): Promise<void> =>
  page.evaluate(async () => {
    const { ensembleId, replica } = await window.keeper.inspect()
    const root = await navigator.storage.getDirectory()
    const read = async () => (await (await root.getFileHandle(`tabkeeper-${ensembleId}-${replica}`)).getFile()).text()
    const text = crypto.randomUUID()
    for (const end = performance.now() + 30_000; performance.now() < end;) {
      await window.keeper.setData('/w', text)
      if ((await read().catch(() => '')).includes(text)) return
    }
    throw new Error('The journal is not in use.')
  })

const versionOf = (page: Page) =>
  page.evaluate(
    async () => (await indexedDB.databases()).find(({ name }) => name?.startsWith('tabkeeper/fenced/'))?.version,
  )

for (const hasJournal of [false, true])
  test(`a fenced owner cannot write, in every pairing of owners, ${hasJournal ? 'with' : 'without'} a journal`, {
    tag: hasJournal ? '@gate' : [],
  }, async ({ context }) => {
    let before: Page | undefined
    const confirmed: string[] = []
    for (const [realm, owner] of OWNERS.entries()) {
      const pairing = `${owner} after ${OWNERS[realm - 1]}`
      const replica = before && (await inspect(before)).replica
      const page = await openAs(context, owner, realm, hasJournal)
      if (before === undefined) await create(page, '/w')
      else {
        expect((await inspect(page)).replica, pairing).toBe(replica)
        expect(await create(before, '/w/fenced'), pairing).toMatch(/ConnectionLoss|SessionExpired/)
        await before.waitForFunction(() => window.notices.some((one) => one.startsWith('StorageFailed')))
        await before.close()
      }
      expect(await childrenOf(page, '/w'), pairing).toEqual(confirmed.toSorted())
      // Logs in WebKit have no journal.
      if (hasJournal && owner !== 'mark') await untilJournaled(page)
      expect(await create(page, `/w/${realm}`), pairing).toBe('confirmed')
      confirmed.push(`${realm}`)
      before = page
    }
  })

// In 0.6 and 0.7, the last write is only in a journal.
for (const release of recordedSince('0.6'))
  test(`in WebKit's mode, the successor of a crashed tab of ${release} reads its log without an upgrade`, {
    tag: gateIfLatest(release),
  }, async ({ context, tabs }) => {
    const [blank] = (await tabs(1)) as [Page]
    await restore(blank, release, 'webkit-mark')
    const successor = await openAs(context, 'mark', 1, true)
    expect(await childrenOf(successor, '/w')).toEqual(['last'])
    expect(await versionOf(successor)).toBe(1)
  })
