// What each release has stored in a browser opens in the current build. recorder/scenes.ts shows
// how the data was made.
import { recordedSince } from '../fixtures/recordings.ts'
import { CONTINUED, continueAfter06 } from '../fixtures/stored-by-0.6.ts'
import { CONTINUED_AFTER_07, continueAfter07 } from '../fixtures/stored-by-0.7.ts'
import { CONTINUED_AFTER_08, continueAfter08 } from '../fixtures/stored-by-0.8.ts'
import { CONTINUED_AFTER_010, continueAfter010 } from '../fixtures/stored-by-0.10.ts'
import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { clockOf, gateIfLatest, linkAt, RECORDED_SECRET, restore, restoreServerFolder } from './recordings.ts'
import { compact, ENSEMBLE, startServer, takeTurn } from './server-log-turns.ts'
import { test } from './servers.ts'
import { addEveryKind, hideOpfs, keeperOf } from './stored-jobs.ts'

/** Runs the recorded task `file`, and returns the size and the end of its input. */
const readStoredFile = (page: Page): Promise<unknown> =>
  page.evaluate(async () => {
    const queue = window.keeper.queue('q')
    await queue.worker({ read: async (file: Blob) => `${file.size} ${await file.slice(-3).text()}` })
    return queue.handle('read', 'file').result()
  })

/** These releases have introduced the formats of the log in IndexedDB, so the gate opens them too. */
const FIRST_FORMATS = ['0.1', '0.2']

for (const release of recordedSince('0.1'))
  test(`nodes, tasks and schedules stored by three tabs of ${release} open in a tab of the current build`, {
    tag: FIRST_FORMATS.includes(release) ? '@gate' : gateIfLatest(release),
  }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'three-tabs')
    await open(today, 'app')
    const found = await today.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await new Promise<void>(
        (tick) => void queue.worker({ double: (n: unknown) => 2 * Number(n), tick: () => tick() }),
      )
      const note = window.tabkeeper.textOf(await window.keeper.getData('/note'))
      return [note, await queue.handle('double', 'waiting').result()]
    })
    expect(found).toEqual(['stored', 42])

    const held = await today.evaluate(async () => {
      const queue = window.keeper.queue('paused')
      await queue.worker({ double: (n: unknown) => 2 * Number(n) })
      const { reasonCode } = await queue.handle('double', 'held').report()
      await queue.resume()
      return [reasonCode, await queue.handle('double', 'held').result()]
    })
    expect(held).toEqual(['queue-paused', 8])
  })

for (const release of recordedSince('0.3')) {
  test(`the compacted server log of ${release} opens in a new browser, and in the one that wrote it`, {
    tag: gateIfLatest(release),
  }, async ({ browsers, servers }) => {
    const [ann, bob, eve] = (await browsers(3)) as [Page, Page, Page]
    const recording = await restore(ann, release, 'server-log')
    await restoreServerFolder(recording, servers.folder)
    for (const page of [bob, eve]) await page.evaluate(`${clockOf(recording)}; undefined`)
    const { options, bytes } = await startServer(servers)
    // A new browser can get the data only from the server.
    await open(bob, ENSEMBLE, options)
    expect(await takeTurn(bob, 'two')).toEqual(['one', 40_000])
    await open(ann, ENSEMBLE, options)
    await compact(ann, bytes)
    expect(await takeTurn(ann, 'three')).toEqual(['two', 40_000])
    await open(eve, ENSEMBLE, options)
    expect(await takeTurn(eve, 'four')).toEqual(['three', 40_000])
  })

  test(`a task's file that ${release} has stored without the OPFS opens in the current build`, {
    tag: gateIfLatest(release),
  }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await hideOpfs(today)
    await restore(today, release, 'without-opfs')
    await open(today, 'app')
    expect(await readStoredFile(today)).toBe('300003 end')
  })
}

for (const release of recordedSince('0.4'))
  test(`an unfinished job, task files, a guest link and a remembered group of ${release} open in the current build`, {
    tag: gateIfLatest(release),
  }, async ({ browsers, servers }) => {
    const signaling = await servers.signal()
    const group = { name: 'album', signaling: [signaling] }
    const [today] = (await browsers(1)) as [Page]
    const { notes } = await restore(today, release, 'unfinished-job')
    const found = today.evaluate(async (options) => {
      const queue = (await window.tabkeeper.Keeper.openGroup({ ...options, onInvitation: () => false })).queue('q')
      let runs = 0
      await queue.worker({
        size: (file: Blob) => file.size,
        label(photo: Blob, { shared }) {
          runs += 1
          return new Blob([photo, shared as Blob])
        },
      })
      await queue.serveGuests({ check: () => true })
      const labels = (await (await queue.job('files'))?.result()) as Blob[]
      return {
        labels: await Promise.all(labels.map((label) => label.text())),
        runs,
        size: await queue.handle('size', 'single').result(),
        doubled: await (await queue.job('numbers'))?.result(),
      }
    }, group)
    const [guest] = (await browsers(1)) as [Page]
    await guest.evaluate(
      async (text) => void (await window.tabkeeper.workFor(text, { double: (n: number) => 2 * n })),
      linkAt(notes['link'], signaling),
    )
    expect(await found).toEqual({
      labels: Array.from({ length: 20 }, (_, n) => `photo ${n}!`),
      runs: 15,
      size: 5,
      doubled: Array.from({ length: 300 }, (_, n) => 2 * n),
    })
  })

for (const release of recordedSince('0.5')) {
  test(`packed inputs and results of ${release} open in the current build`, { tag: gateIfLatest(release) }, async ({
    tabs,
  }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'packs')
    await open(today, 'app')
    const found = await today.evaluate(async () => {
      const queue = window.keeper.queue('q')
      let runs = 0
      await queue.worker({
        label(photo: File) {
          runs += 1
          return new Blob([photo.name, ': ', photo])
        },
      })
      const textsOf = async (id: string): Promise<string[]> => {
        const labels = (await (await queue.job(id))?.result()) as Blob[]
        return Promise.all(labels.map((label) => label.text()))
      }
      return { finished: await textsOf('finished'), waiting: await textsOf('waiting'), runs }
    })
    const labels = Array.from({ length: 200 }, (_, n) => `${n}.jpg: photo ${n}`)
    expect(found).toEqual({ finished: labels, waiting: labels, runs: 200 })
  })

  test(`a job of ${release} recognizes its inputs by their digests, before and after it runs`, {
    tag: gateIfLatest(release),
  }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'digests')
    await open(today, 'app')
    expect([await addEveryKind(today, 'other'), await addEveryKind(today, 'same')]).toEqual(['NodeExists', 'added'])
    const results = await today.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await queue.worker({ one: () => 1 })
      return (await queue.job('known'))?.result()
    })
    expect(results).toEqual(Array(56).fill(1))
    expect([await addEveryKind(today, 'other'), await addEveryKind(today, 'same')]).toEqual(['NodeExists', 'added'])
  })

  test(`a named link of ${release} keeps its terms, admits a guest, and can be revoked`, {
    tag: gateIfLatest(release),
  }, async ({ browsers, servers }) => {
    const signaling = await servers.signal()
    const [today, guest] = (await browsers(2)) as [Page, Page]
    const { notes } = await restore(today, release, 'named-link')
    const listed = notes['listed'] as { readonly id: string }[]
    await open(today, 'app', { signaling: [signaling], secret: RECORDED_SECRET })
    expect(JSON.parse(JSON.stringify(await today.evaluate(() => window.keeper.guestLinks())))).toMatchObject(listed)
    await today.evaluate(async () => void (await window.keeper.queue('q').serveGuests({ check: () => true })))
    const work = await guest.evaluateHandle(
      (text) => window.tabkeeper.workFor(text, { double: (n: number) => 2 * n }),
      linkAt(notes['link'], signaling),
    )
    expect(await today.evaluate(async () => (await window.keeper.queue('q').add('double', 21)).result())).toBe(42)
    await today.evaluate((id) => window.keeper.revoke(id), listed[0]?.id ?? '')
    expect(await work.evaluate(({ ended }) => ended)).toBe('revoked')
  })
}

for (const release of recordedSince('0.6'))
  test(`spilled results, the ledger of a job and a stopped group of ${release} open in the current build`, {
    tag: gateIfLatest(release),
  }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'spilled-results')
    await open(today, 'app')
    expect(await (await keeperOf(today)).evaluate(continueAfter06)).toEqual(CONTINUED)
  })

// Later releases delete a job as a whole.
test('mapped ids, an incomplete job and a half-deleted job of 0.7 open in the current build', async ({ tabs }) => {
  const [today] = (await tabs(1)) as [Page]
  await restore(today, '0.7', 'half-deleted-job')
  await open(today, 'app')
  expect(await (await keeperOf(today)).evaluate(continueAfter07)).toEqual(CONTINUED_AFTER_07)
})

for (const release of recordedSince('0.8'))
  test(`the meta of jobs of ${release}, and results in the tree, open in the current build and from the server log`, {
    tag: gateIfLatest(release),
  }, async ({ browsers, servers }) => {
    const [today, fresh] = (await browsers(2)) as [Page, Page]
    const recording = await restore(today, release, 'job-meta')
    await restoreServerFolder(recording, servers.folder)
    await fresh.evaluate(`${clockOf(recording)}; undefined`)
    const { options } = await startServer(servers)

    // The server stores no files, so a new browser can read only results that are in the tree.
    await open(fresh, ENSEMBLE, options)
    expect(await (await keeperOf(fresh)).evaluate(continueAfter08)).toEqual(CONTINUED_AFTER_08)
    await fresh.evaluate(() => window.keeper.close())

    await open(today, ENSEMBLE, options)
    expect(await (await keeperOf(today)).evaluate(continueAfter08)).toEqual({ ...CONTINUED_AFTER_08, runs: 0 })
  })

for (const release of recordedSince('0.9'))
  test(`a paused job of ${release} waits until it is resumed`, { tag: gateIfLatest(release) }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'paused-job')
    await open(today, 'app')
    const found = await today.evaluate(async () => {
      const queue = window.keeper.queue('q')
      const ran: unknown[] = []
      await queue.worker({ double: (n: unknown) => ran.push(n) && 2 * Number(n) }, { slots: 1 })
      await (await queue.add('double', 21)).result()
      const whilePaused = [...ran]
      const job = await queue.job('paused')
      await job?.resume()
      return { whilePaused, results: await job?.result() }
    })
    expect(found).toEqual({ whilePaused: [21], results: [2, 4, 6] })
  })

for (const release of recordedSince('0.10')) {
  test(`Dates, digests of calls, reuse keys and recipes of ${release} open in the current build`, {
    tag: gateIfLatest(release),
  }, async ({ tabs }) => {
    const [today] = (await tabs(1)) as [Page]
    await restore(today, release, 'calls')
    await open(today, 'app')
    expect(await (await keeperOf(today)).evaluate(continueAfter010)).toEqual(CONTINUED_AFTER_010)
  })

  test(`a phone's file of ${release} opens from the OPFS, and after a power cut from its backup`, {
    tag: gateIfLatest(release),
  }, async ({ browsers }) => {
    const [whole, cut] = (await browsers(2)) as [Page, Page]
    for (const page of [whole, cut]) await restore(page, release, 'backed-up-file')
    await cut.evaluate(async () =>
      (await navigator.storage.getDirectory()).removeEntry('tabkeeper-files', { recursive: true }),
    )
    for (const page of [whole, cut]) {
      await open(page, 'app')
      expect(await readStoredFile(page)).toBe('300003 end')
    }
  })
}
