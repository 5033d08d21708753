// A user with two groups of one name signs out. The next user opens neither, and the group that
// `forget` has not named keeps its data.
import type { Dialog } from 'puppeteer-core'
import { expect, test } from './fixtures.ts'
import { AWAKE, type Puppet, Puppets } from './puppets.ts'
import { signOut, visit } from './sign-out-steps.ts'

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin, AWAKE)
  await puppets.start()
})
test.afterEach(() => puppets.end())

/** Ends the browser in this way, starts it again, and opens a tab. */
async function restart(how: 'quit' | 'kill'): Promise<Puppet> {
  await puppets[how]()
  await puppets.start()
  return puppets.open()
}

/** Opens the group as `window.keeper`, and resolves with its note. */
const noteIn = ({ page }: Puppet, more: { readonly reopen?: string } = {}): Promise<unknown> =>
  page.evaluate(async (options) => {
    await window.keeper?.close()
    window.keeper = await window.tabkeeper.Keeper.openGroup({ name: 'notes', onInvitation: () => true, ...options })
    return (await window.keeper.cell('note').get())?.value ?? null
  }, more)

/** Writes a diary, and then follows a link to the ensemble `team`. Resolves with the diary's name. */
async function twoGroups(tab: Puppet): Promise<string> {
  const { name } = await visit(tab)
  await tab.page.evaluate(async () => {
    await window.keeper.cell('note').set('diary')
    const team = await window.tabkeeper.Keeper.open({ ensemble: 'team', secret: new Uint8Array(32).fill(1) })
    await team.cell('note').set('team')
    history.replaceState(null, '', await team.invitation({ page: location.href }))
    await team.close()
  })
  expect(await noteIn(tab)).toBe('team')
  return name
}

const forget = ({ page }: Puppet, name: string) =>
  page.evaluate((ensemble) => window.tabkeeper.Keeper.forget({ ensemble, force: true }), name)

/** Leaves the groups only in localStorage, as releases up to 0.9 have stored them. */
const undoMigration = ({ page }: Puppet): Promise<void> =>
  page.evaluate(
    () =>
      new Promise<void>((resolve) => {
        const request = indexedDB.open('tabkeeper-browser')
        request.onsuccess = () => {
          const transaction = request.result.transaction('browser', 'readwrite')
          const store = transaction.objectStore('browser')
          const order = store.get(['groups', 'notes'])
          order.onsuccess = () => {
            const entries = (order.result as string[]).map((key) => store.get(['groups', 'notes', key]))
            store.delete(IDBKeyRange.lowerBound(['groups'])).onsuccess = () =>
              localStorage.setItem('tabkeeper:groups:notes', JSON.stringify(entries.map(({ result }) => result)))
          }
          transaction.oncomplete = () => resolve(request.result.close())
        }
      }),
  )

/** Chromium remembers the free space, so this needs a browser that has just started. */
async function setQuota({ page }: Puppet, quotaSize: number): Promise<void> {
  const session = await page.createCDPSession()
  await session.send('Storage.overrideQuotaForOrigin', { origin: puppets.origin, quotaSize })
}

test('the other group is closed and kept, until a call reopens or forgets it', { tag: '@gate' }, async () => {
  const tab = await puppets.open()
  const diary = await twoGroups(tab)
  expect(await signOut(tab)).toEqual([expect.stringMatching(`${diary}.*forget.*reopen`)])
  expect(await noteIn(tab)).toBeNull()
  const next = await tab.page.evaluate(() =>
    window.keeper
      .cell('note')
      .set('next')
      .then(() => window.keeper.ensemble),
  )

  expect(await noteIn(tab, { reopen: diary })).toBe('diary')
  expect(await forget(tab, next)).toEqual({ kept: [diary], keptEarlier: [] })
  expect(await noteIn(tab)).toBeNull()
  // Deleting a kept group does not sign the present user out.
  await tab.page.evaluate(() =>
    window.keeper
      .cell('note')
      .set('third')
      .then(() => undefined),
  )
  expect(await forget(tab, diary)).toEqual({ kept: [], keptEarlier: [] })
  expect(await noteIn(tab)).toBe('third')
  await expect(noteIn(tab, { reopen: diary })).rejects.toThrow('stores no group')
})

test('a stopped tab with the other group closes when it wakes, and its reload opens neither', async () => {
  const [stopped, tab] = [await puppets.open(), await puppets.open()]
  await visit(stopped)
  const diary = await twoGroups(tab)
  await stopped.freezeSilently()
  expect(await forget(tab, 'team')).toEqual({ kept: [diary], keptEarlier: [] })
  expect(await noteIn(tab)).toBeNull()
  await stopped.thaw()
  await stopped.page.waitForFunction(() => window.keeper.state === 'closed', { polling: 50 })
  expect(await stopped.page.evaluate(() => window.told)).toContain('Removed')
  expect(await noteIn(stopped)).toBeNull()
  expect(await noteIn(stopped, { reopen: diary })).toBe('diary')
})

test('a browser that is killed after the commit point signs out of both groups', async () => {
  const diary = await twoGroups(await puppets.open())
  let tab = await restart('quit')
  await visit(tab)
  const stopped = new Promise((resolve) => tab.page.once('dialog', resolve))
  // The call never returns, because its browser is killed.
  signOut(tab, 'removeItem tabkeeper:groups').catch(() => undefined)
  await stopped
  tab = await restart('kill')
  expect(await noteIn(tab)).toBeNull()
  expect(await noteIn(tab, { reopen: diary })).toBe('diary')
})

test('on a full disk, the user signs out of both groups', async () => {
  const diary = await twoGroups(await puppets.open())
  let tab = await restart('quit')
  await setQuota(tab, 1)
  expect(await forget(tab, 'team')).toEqual({ kept: [diary], keptEarlier: [] })
  tab = await restart('quit')
  expect(await noteIn(tab)).toBeNull()
  expect(await noteIn(tab, { reopen: diary })).toBe('diary')
})

test('a full disk that prevents the migration loses no secret', async () => {
  let tab = await puppets.open()
  const diary = await twoGroups(tab)
  await undoMigration(tab)
  tab = await restart('quit')
  await setQuota(tab, 1)
  await expect(forget(tab, 'team')).rejects.toThrow(/still signed in.*Free some space/)
  tab = await restart('quit')
  expect(await forget(tab, 'team')).toEqual({ kept: [diary], keptEarlier: [] })
  expect(await noteIn(tab)).toBeNull()
  expect(await noteIn(tab, { reopen: diary })).toBe('diary')
})

/** Opens the group. A dialog stops the page before this write, or once it starts its worker. */
const migrateUntil = ({ page }: Puppet, step: number): Promise<unknown> =>
  page.evaluate((at) => {
    let count = 0
    const watch = (prototype: object, method: string): void => {
      const original = Reflect.get(prototype, method)
      Reflect.set(prototype, method, function (this: unknown, ...args: unknown[]) {
        if (count++ === at) alert(method)
        return original.apply(this, args)
      })
    }
    watch(IDBObjectStore.prototype, 'put')
    watch(Storage.prototype, 'setItem')
    window.Worker = new Proxy(Worker, { construct: () => Object(alert('done')) })
    return window.tabkeeper.Keeper.openGroup({ name: 'notes', onInvitation: () => true })
  }, step)

test('a browser that is killed at each step of the migration keeps both groups', async () => {
  let tab = await puppets.open()
  const diary = await twoGroups(tab)
  await undoMigration(tab)
  await puppets.quit()
  for (let step = 0; ; step++) {
    const before = puppets.keepCopy()
    await puppets.start()
    tab = await puppets.open()
    const stopped = new Promise<Dialog>((resolve) => tab.page.once('dialog', resolve))
    // The call never returns, because its browser is killed.
    migrateUntil(tab, step).catch(() => undefined)
    const isDone = (await stopped).message() === 'done'
    tab = await restart('kill')
    if (isDone) await tab.page.evaluate(() => localStorage.clear())
    expect(await noteIn(tab)).toBe('team')
    expect(await noteIn(tab, { reopen: diary })).toBe('diary')
    if (isDone) return expect(step).toBeGreaterThan(2)
    await puppets.kill()
    puppets.putBack(before)
  }
})

test('a new group survives a browser that is killed after its first write', { tag: '@gate' }, async () => {
  const tab = await puppets.open()
  await noteIn(tab)
  await tab.page.evaluate(() =>
    window.keeper
      .cell('note')
      .set('saved')
      .then(() => undefined),
  )
  expect(await noteIn(await restart('kill'))).toBe('saved')
})
