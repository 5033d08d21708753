// `Keeper.forget` has one commit point: whatever interrupts it, the next visitor gets either all of
// the user's data, while the call has not resolved, or an empty application.
import type { Dialog } from 'puppeteer-core'
import { recordedSince } from '../fixtures/recordings.ts'
import { expect, test } from './fixtures.ts'
import { AWAKE, type Puppet, Puppets } from './puppets.ts'
import { gateIfLatest, restore } from './recordings.ts'
import { LogServer } from './server-vote.ts'
import { save, signOut, type User, visit } from './sign-out-steps.ts'

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin, AWAKE)
  await puppets.start()
})
test.afterEach(() => puppets.end())

/** Resolves with the content of the saved file, or with the code of the error. */
const saved = ({ page }: Puppet, id = 'note'): Promise<string> =>
  page.evaluate(
    (key) =>
      window.keeper
        .queue('notes')
        .handle('save', key)
        .input()
        .then(
          (file) => (file as Blob).text(),
          ({ code }) => code,
        ),
    id,
  )

/** Lists the databases, files and localStorage entries whose names match. */
const stored = ({ page }: Puppet, pattern: string): Promise<string[]> =>
  page.evaluate(async (source) => {
    const names = [...(await indexedDB.databases()).map(({ name = '' }) => name), ...Object.keys(localStorage)]
    const list = async (folder: FileSystemDirectoryHandle, path: string): Promise<void> => {
      for await (const one of folder.values()) {
        names.push(path + one.name)
        // The deletion may remove a folder meanwhile.
        if (one.kind === 'directory')
          await list(one as FileSystemDirectoryHandle, `${path}${one.name}/`).catch(() => undefined)
      }
    }
    await list(await navigator.storage.getDirectory(), '')
    return names.filter((name) => new RegExp(source).test(name))
  }, pattern)

/** Counts the records in the database of the user's files, which a frozen tab may keep open. */
const fileRecords = ({ page }: Puppet, { id }: User): Promise<number> =>
  page.evaluate(async (name) => {
    if (!(await indexedDB.databases()).some((one) => one.name === name)) return 0
    const resultOf = <T>(request: IDBRequest<T>): Promise<T> =>
      new Promise((resolve) => request.addEventListener('success', () => resolve(request.result)))
    const db = await resultOf(indexedDB.open(name))
    const counts = [...db.objectStoreNames].map((store) => resultOf(db.transaction(store).objectStore(store).count()))
    db.close()
    return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
  }, `tabkeeper-files/${id}`)

const untilDeleted = (tab: Puppet, pattern: string) =>
  expect.poll(() => stored(tab, `${pattern}|forgotten`)).toEqual([])

async function reload({ page }: Puppet): Promise<void> {
  await page.reload()
  await page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
}

/** Checks that neither the group nor the name of its ensemble leads to the user's data. */
async function expectEmpty(tab: Puppet, user: User, next: User): Promise<void> {
  expect(next.name).not.toBe(user.name)
  expect(await saved(tab)).toBe('NoNode')
  const id = await tab.page.evaluate(async (ensemble) => {
    const keeper = await window.tabkeeper.Keeper.open({ ensemble })
    const { ensembleId } = await keeper.inspect()
    await keeper.close()
    return ensembleId
  }, user.name)
  expect(id).not.toBe(user.id)
}

/**
 * For each step, signs out beside a second tab. At that step, the page that signs out crashes, or
 * the second tab freezes, or both. Each visitor is the user of the next round. With numbers as
 * steps, this ends when `forget` has no more.
 */
async function disturb(faults: readonly ('crash' | 'freeze')[], steps: Iterable<number | string>): Promise<void> {
  let tab = await puppets.open()
  let other = await puppets.open()
  let user = await visit(tab)
  let commitStep = Number.POSITIVE_INFINITY
  for (const step of steps) {
    await save(tab)
    await reload(other)
    await visit(other)
    let reached = ''
    const strike = async (dialog: Dialog): Promise<void> => {
      if (faults.includes('freeze')) await other.freezeSilently()
      reached = dialog.message()
      if (faults.includes('crash')) process.kill(tab.pid, 'SIGKILL')
      else await dialog.dismiss()
    }
    tab.page.once('dialog', (dialog) => void strike(dialog))
    const crashed = new Promise<null>((resolve) => tab.page.once('error', () => resolve(null)))
    const call = signOut(tab, step)
    const warnings = await Promise.race([crashed, faults.includes('crash') ? call.catch(() => crashed) : call])
    if (reached === '' && typeof step === 'number') return expect(step).toBeGreaterThan(10)
    await test.step(`${step}: ${reached}`, async () => {
      expect(reached).not.toBe('')
      if (warnings === null) {
        await tab.page.close()
        tab = await puppets.open()
      } else {
        if (warnings.length === 0) expect(await stored(tab, user.id)).toEqual([])
        await reload(tab)
      }
      const isCommitPoint = /^open .*forgotten-/.test(reached)
      if (isCommitPoint && typeof step === 'number') commitStep = Math.min(commitStep, step)
      const isCommitted = warnings !== null || (!isCommitPoint && (typeof step === 'string' || step > commitStep))
      // The user's own data has no quorum while one of its voters is frozen.
      if (!isCommitted) await other.thaw()
      const next = await visit(tab)
      if (!isCommitted) {
        expect([next, await saved(tab)]).toEqual([user, 'the note'])
        return
      }
      await expectEmpty(tab, user, next)
      await save(tab, 'new')
      if (typeof step === 'number' && step % 2 === 1) {
        await other.page.close()
        other = await puppets.open()
      } else await other.thaw()
      await untilDeleted(tab, user.id)
      expect(await saved(tab, 'new')).toBe('the new')
      user = next
    })
  }
}

/** Before and after the commit point, while sealing, and while deleting logs and records. */
const STAGES = [
  'forgotten-',
  'removeItem tabkeeper:groups',
  'open .*/forgotten$',
  'deleteDatabase .*/\\d+$',
  'deleteDatabase .*/forgotten$',
]

function* everyStep(): Generator<number> {
  for (let step = 0; ; step++) yield step
}

test('a page crashes at each stage of signing out', () => disturb(['crash'], STAGES))

test('a page crashes after the commit point, beside a frozen tab', { tag: '@gate' }, () =>
  disturb(['freeze', 'crash'], ['removeItem tabkeeper:groups']),
)

for (const release of recordedSince('0.7'))
  test(`a sign-out that ${release} has committed before a crash is completed by the current build`, {
    tag: gateIfLatest(release),
  }, async () => {
    const tab = await puppets.open()
    const user = (await restore(tab.page, release, 'sign-out')).notes['user'] as User
    expect(await stored(tab, user.id)).not.toEqual([])
    await expectEmpty(tab, user, await visit(tab))
    await untilDeleted(tab, user.id)
  })

for (const faults of [['crash'], ['freeze'], ['freeze', 'crash']] as const) {
  test(`signing out survives a ${faults.join(' and a ')} at every step @slow`, async () => {
    test.setTimeout(900_000)
    await disturb(faults, everyStep())
  })
}

test('beside a frozen tab, the user signs out, and returns by an invitation', { tag: '@gate' }, async () => {
  const server = new LogServer()
  await server.start('--first-start')
  try {
    const frozen = await puppets.open()
    const tab = await puppets.open()
    const user = await visit(tab, server.url)
    const link = await tab.page.evaluate(() => window.keeper.invitation({ page: location.href }))
    const hasVote = () =>
      tab.page.evaluate(() => window.keeper.inspect().then((now) => now.joint || now.voters.includes(now.replica)))
    await expect.poll(hasVote).toBe(false)
    await save(tab)
    await visit(frozen, server.url)
    const replica = await frozen.page.evaluate(async () => (await window.keeper.inspect()).replica)
    await frozen.freezeSilently()

    expect(await signOut(tab)).toEqual([expect.stringContaining('still on the disk')])
    expect(await stored(tab, `tabkeeper-files/${user.id}/|tabkeeper:groups`)).toEqual([])
    expect(await fileRecords(tab, user)).toBe(0)
    await reload(tab)
    await expectEmpty(tab, user, await visit(tab, server.url))

    await reload(tab)
    await tab.page.evaluate((url) => history.replaceState(null, '', url), link)
    expect(await visit(tab, server.url)).toEqual(user)
    await save(tab, 'new')
    await frozen.thaw()
    await untilDeleted(tab, `\\b${replica}\\b`)
    await frozen.page.waitForFunction(() => window.keeper.state === 'closed', { polling: 50 })
    expect(await frozen.page.evaluate(() => window.told)).toContain('Removed')
    await reload(tab)
    expect(await visit(tab, server.url)).toEqual(user)
    expect(await saved(tab, 'new')).toBe('the new')
  } finally {
    await server.end()
  }
})

test('a tab that was opening the group during the sign-out does not keep it', async () => {
  const [tab, late] = [await puppets.open(), await puppets.open()]
  const user = await visit(tab)
  await late.page.evaluate(() => {
    window.Worker = class extends Worker {
      constructor(url: string | URL, options?: WorkerOptions) {
        alert('the secret is read')
        super(url, options)
      }
    }
  })
  const stopped = new Promise<Dialog>((resolve) => late.page.once('dialog', resolve))
  const opening = visit(late).catch(String)
  const dialog = await stopped
  await signOut(tab)
  await dialog.dismiss()
  expect(await opening).toContain('signed out while this page opened')
  await untilDeleted(tab, user.name)
})

test('a group stays forgotten if the browser is killed before it has saved localStorage', async () => {
  let tab = await puppets.open()
  const user = await visit(tab)
  // Only an orderly exit is sure to save the group.
  await puppets.quit()
  await puppets.start()
  tab = await puppets.open()
  expect(await visit(tab)).toEqual(user)
  expect(await signOut(tab)).toEqual([])
  await puppets.kill()
  await puppets.start()
  tab = await puppets.open()
  await expectEmpty(tab, user, await visit(tab))
})

test('the user signs out although localStorage is full', async ({ tabs }) => {
  const [page] = await tabs(1)
  const note = await page?.evaluate(async () => {
    const { Keeper } = window.tabkeeper
    await (await Keeper.open({ ensemble: 'notes' })).cell('note').set('private')
    for (let size = 2 ** 23, key = 0; size >= 1;) {
      try {
        localStorage.setItem(String(key++), 'x'.repeat(size))
      } catch {
        size /= 2
      }
    }
    await Keeper.forget({ ensemble: 'notes', force: true })
    return (await (await Keeper.open({ ensemble: 'notes' })).cell('note').get())?.value ?? 'nothing'
  })
  expect(note).toBe('nothing')
})

test('the user signs out although the disk is full', async () => {
  const first = await puppets.open()
  const user = await visit(first)
  await save(first)
  // Chromium remembers the free space, so a new quota needs a browser that has just started.
  await puppets.quit()
  await puppets.start()
  const tab = await puppets.open()
  const session = await tab.page.createCDPSession()
  await session.send('Storage.overrideQuotaForOrigin', { origin: puppets.origin, quotaSize: 1 })
  await tab.page.evaluate((ensemble) => window.tabkeeper.Keeper.forget({ ensemble, force: true }), user.name)
  expect(await stored(tab, `${user.id}|forgotten|tabkeeper:groups`)).toEqual([])
})
