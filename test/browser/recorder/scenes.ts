// Each test here lets today's build store something, and records it. scripts/record/browser.ts runs
// them, and names Playwright's project after the release. A scene's title names its recording.
import { readdirSync } from 'node:fs'
import { mergeTests } from '@playwright/test'
import { ClassicLevel } from 'classic-level'
import sharp from 'sharp'
import { poppler, printed, scanOf } from '../../fixtures/scans.ts'
import { storeWith06 } from '../../fixtures/stored-by-0.6.ts'
import { storeWith08 } from '../../fixtures/stored-by-0.8.ts'
import { storeWith010 } from '../../fixtures/stored-by-0.10.ts'
import { test as withApplications } from '../applications.ts'
import { openAs } from '../fencing-owners.ts'
import { expect, type Page, type Profile } from '../fixtures.ts'
import { inspect, open, settled } from '../in-page.ts'
import { ageFiles, EMPTY_BYTES, journaled, journals, ownJournal, writeTwenty } from '../journals.ts'
import { takeOver } from '../phone-takeover.ts'
import { AWAKE, Puppets } from '../puppets.ts'
import { RECORDED_SECRET, saveRecording } from '../recordings.ts'
import { compact, createEnsemble, startServer, takeTurn } from '../server-log-turns.ts'
import { test as withServers } from '../servers.ts'
import { save, signOut, visit } from '../sign-out-steps.ts'
import { addEveryKind, hideOpfs, keeperOf } from '../stored-jobs.ts'
import { visitWithoutTool } from '../tool-devices.ts'

const test = mergeTests(withServers, withApplications)

const CENTURY = 100 * 365 * 86_400_000

type Extras = Parameters<typeof saveRecording>[3]

const record = (page: Parameters<typeof saveRecording>[0], extras?: Extras): Promise<void> =>
  saveRecording(page, test.info().project.name, test.info().title, extras)

const tabOf = async (profile: Profile): Promise<Page> => (await profile.tabs(1))[0] as Page

/** Ends the whole browser, and returns a page of the next one. */
async function restarted(profile: Profile): Promise<Page> {
  await profile.restart()
  return tabOf(profile)
}

/** Drops the deleted records from a server's databases. They are encrypted, so they do not compress. */
async function shrink(folder: string): Promise<void> {
  for (const { name, parentPath } of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    if (name !== 'CURRENT') continue
    const db = new ClassicLevel<Uint8Array>(parentPath, { keyEncoding: 'view' })
    await db.open()
    await db.compactRange(new Uint8Array(1), new Uint8Array(64).fill(255))
    await db.close()
  }
}

test('three-tabs', async ({ profile }) => {
  const tabs = await profile.tabs(3)
  for (const page of tabs) await open(page, 'app')
  await settled(tabs)
  await tabs[1]?.evaluate(async () => {
    await window.keeper.create('/note', 'stored')
    const queue = window.keeper.queue('q')
    await queue.add('double', 21, { id: 'waiting' })
    await queue.schedule('often', { every: 1000 }, { name: 'tick', input: null })
    const paused = window.keeper.queue('paused')
    await paused.pause()
    await paused.add('double', 4, { id: 'held' })
  })
  await record(await restarted(profile))
})

test('without-opfs', async ({ profile }) => {
  const page = await tabOf(profile)
  await hideOpfs(page)
  await open(page, 'app')
  await page.evaluate(async () => {
    await window.keeper.queue('q').add('read', new Blob([new Uint8Array(300_000), 'end']), { id: 'file' })
  })
  const databases = await page.evaluate(() => indexedDB.databases())
  expect(databases.map(({ name }) => name).join()).toContain('tabkeeper-files')
  await record(await restarted(profile))
})

test('server-log', async ({ profile, servers }) => {
  const { options, bytes, stop } = await startServer(servers, '--first-start')
  const page = await tabOf(profile)
  await createEnsemble(page, options, 40_000)
  await compact(page, bytes)
  await takeTurn(page, 'one')
  await stop()
  await shrink(servers.folder)
  await record(await restarted(profile), { folder: servers.folder })
})

test('unfinished-job', async ({ profile, servers }) => {
  const group = { name: 'album', signaling: [await servers.signal()] }
  const link = await (await tabOf(profile)).evaluate(async (options) => {
    const keeper = await window.tabkeeper.Keeper.openGroup({ ...options, onInvitation: () => false })
    const queue = keeper.queue('q')
    const photos = Array.from({ length: 20 }, (_, n) => new File([`photo ${n}`], `${n}.jpg`))
    const files = await queue.map('label', photos, { id: 'files', shared: new Blob(['!']) })
    const numbers = await queue.map('double', Array(300).keys(), { id: 'numbers' })
    await Promise.all([files.added, numbers.added, queue.add('size', new Blob(['12345']), { id: 'single' })])
    // This worker finishes five items, and is running the sixth when the browser ends.
    let runs = 0
    await new Promise<void>(
      (sixth) =>
        void queue.worker(
          {
            label: (photo: Blob, { shared }) =>
              ++runs > 5 ? new Promise(() => sixth()) : new Blob([photo, shared as Blob]),
          },
          { slots: 1 },
        ),
    )
    while ((await files.progress()).done < 5) await keeper.sync()
    return keeper.invitation({ role: 'worker', queue: 'q', tasks: ['double'] })
  }, group)
  await record(await restarted(profile), { notes: { link } })
})

test('links', async ({ profile, servers }) => {
  const page = await tabOf(profile)
  const notes = await page.evaluate(
    async (signaling) => {
      const keeper = await window.tabkeeper.Keeper.openGroup({ name: 'board', signaling, onInvitation: () => false })
      return {
        ensemble: keeper.ensemble,
        member: await keeper.invitation({ page: location.href }),
        guest: await keeper.invitation({ role: 'worker', queue: 'q', tasks: ['scale', 'twice'] }),
      }
    },
    [await servers.signal()],
  )
  await record(await restarted(profile), { notes })
})

test('named-link', async ({ profile, servers }) => {
  const page = await tabOf(profile)
  await open(page, 'app', { signaling: [await servers.signal()], secret: RECORDED_SECRET })
  const link = await page.evaluate(
    (expires) => window.keeper.invitation({ role: 'guest', queue: 'q', tasks: ['double'], name: 'library', expires }),
    CENTURY,
  )
  const listed = await page.evaluate(() => window.keeper.guestLinks())
  expect(listed).toMatchObject([{ name: 'library', expiresAt: expect.anything() }])
  await record(await restarted(profile), { notes: { link, listed } })
})

test('packs', async ({ profile }) => {
  const page = await tabOf(profile)
  await open(page, 'app')
  const storedFiles = await page.evaluate(async () => {
    const queue = window.keeper.queue('q')
    const photos = Array.from({ length: 200 }, (_, n) => new File([`photo ${n}`], `${n}.jpg`))
    const worker = await queue.worker({ label: (photo: File) => new Blob([photo.name, ': ', photo]) })
    await (await queue.map('label', photos, { id: 'finished' })).result()
    await worker.close()
    await (await queue.map('label', photos, { id: 'waiting' })).added
    return (await window.keeper.getChildren('/tk/files')).children.length
  })
  // Without packs, either job alone would have 200 files.
  expect(storedFiles).toBeGreaterThan(0)
  expect(storedFiles).toBeLessThan(200)
  await record(await restarted(profile))
})

test('digests', async ({ profile }) => {
  const page = await tabOf(profile)
  await open(page, 'app')
  expect(await addEveryKind(page, 'same')).toBe('added')
  await record(await restarted(profile))
})

test('spilled-results', async ({ profile }) => {
  const page = await tabOf(profile)
  await open(page, 'app')
  expect((await (await keeperOf(page)).evaluate(storeWith06)).files).toBeGreaterThan(0)
  await record(await restarted(profile))
})

test('job-meta', async ({ profile, servers }) => {
  const { options, stop } = await startServer(servers, '--first-start')
  const page = await tabOf(profile)
  await createEnsemble(page, options, 0)
  await (await keeperOf(page)).evaluate(storeWith08)
  const next = await restarted(profile)
  await stop()
  await shrink(servers.folder)
  await record(next, { folder: servers.folder })
})

test('paused-job', async ({ profile }) => {
  const page = await tabOf(profile)
  await open(page, 'app')
  await page.evaluate(async () => {
    const job = await window.keeper.queue('q').map('double', [1, 2, 3], { id: 'paused' })
    await job.added
    await job.pause()
  })
  await record(await restarted(profile))
})

test('calls', async ({ profile }) => {
  const page = await tabOf(profile)
  await open(page, 'app')
  await (await keeperOf(page)).evaluate(storeWith010)
  await record(await restarted(profile))
})

// On a phone, Chromium has a new file in the OPFS, and for a minute its backup in IndexedDB.
test('backed-up-file', async ({ profile }) => {
  const page = await tabOf(profile)
  await page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'Android' }))
  await open(page, 'app')
  await page.evaluate(async () => {
    await window.keeper.queue('q').add('read', new Blob([new Uint8Array(300_000), 'end']), { id: 'file' })
  })
  await record(await restarted(profile))
})

/** Records the browser, after checking that it has ended before its journal was emptied. */
async function recordJournal(profile: Profile): Promise<void> {
  const page = await restarted(profile)
  expect(Math.max(...(await journals(page)))).toBeGreaterThan(EMPTY_BYTES)
  await record(page)
}

test('journal', async ({ profile }) => {
  const [page] = (await journaled(profile, 'journal', 1)) as [Page]
  await writeTwenty(page)
  await recordJournal(profile)
})

test('observer-journal', async ({ profile, browsers, servers }) => {
  const options = { signaling: [await servers.signal()], secret: RECORDED_SECRET, voters: 1 as const }
  const [voter] = (await browsers(1)) as [Page]
  await open(voter, 'journal', { ...options, keepVote: true })
  await voter.evaluate(() => window.keeper.create('/kept').then(() => undefined))
  const first = await tabOf(profile)
  await open(first, 'journal', options)
  await expect.poll(() => ownJournal(first)).toBe(1)
  const observer = await restarted(profile)
  await ageFiles(observer)
  await open(observer, 'journal', options)
  const write = async (): Promise<number> => {
    await observer.evaluate(() => window.keeper.setData('/kept', 'x').then(() => undefined))
    return ownJournal(observer)
  }
  await expect.poll(write, { intervals: [50] }).toBeGreaterThan(EMPTY_BYTES)
  expect((await inspect(observer)).role).toBe('observing')
  await writeTwenty(observer)
  await recordJournal(profile)
})

test('webkit-mark', async ({ context, crash, tabs }) => {
  const page = await openAs(context, 'mark', 0, true)
  await page.evaluate(() => window.keeper.create('/w').then(() => undefined))
  await page.evaluate(() => window.keeper.create('/w/last').then(() => undefined))
  await crash(page)
  await record((await tabs(1))[0] as Page)
})

test('takeover', async ({ server }) => {
  const puppets = new Puppets(server.origin)
  await puppets.start()
  try {
    await takeOver(puppets)
    await puppets.kill()
    await puppets.start()
    await record((await puppets.open()).page)
  } finally {
    // A browser with a stopped renderer does not quit by itself.
    await puppets.kill()
    await puppets.end()
  }
})

test('sign-out', async ({ server }) => {
  const puppets = new Puppets(server.origin, AWAKE)
  await puppets.start()
  try {
    const tab = await puppets.open()
    const user = await visit(tab)
    await save(tab)
    tab.page.once('dialog', () => process.kill(tab.pid, 'SIGKILL'))
    const crashed = new Promise((resolve) => tab.page.once('error', resolve))
    // The call never returns, because its page crashes after the commit point.
    signOut(tab, 'removeItem tabkeeper:groups').catch(() => undefined)
    await crashed
    await tab.page.close()
    await record((await puppets.open()).page, { notes: { user } })
  } finally {
    await puppets.end()
  }
})

test('album', async ({ applications, page }) => {
  const create = { width: 64, height: 48, channels: 3, background: 'teal' } as const
  await page.goto(`${applications}/examples/convert-photos/`)
  await page.getByLabel('Choose photos').setInputFiles([
    { name: 'a.jpg', mimeType: 'image/jpeg', buffer: await sharp({ create }).jpeg().toBuffer() },
    { name: 'notes.txt', mimeType: 'text/plain', buffer: Buffer.from('text') },
  ])
  await expect(page.locator('#savings')).toContainText('in 1 photo')
  await visitWithoutTool(page, page.url())
  await record(page)
})

test('document', async ({ ocrTool, page }) => {
  const buffer = await scanOf([
    poppler('pdftoppm', await printed('The office opens at seven', [240, 120]), '-jpeg', '-r', '300'),
  ])
  await page.goto(ocrTool)
  await page.getByLabel('Choose files').setInputFiles({ name: 'old.pdf', mimeType: 'application/pdf', buffer })
  await expect(page.locator('.pages .text')).toContainText(['The office opens at seven'])
  await visitWithoutTool(page, page.url())
  await record(page)
})
