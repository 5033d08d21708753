import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, test } from './fixtures.ts'
import { inspectPuppet, openKeeper, type Puppet, Puppets } from './puppets.ts'

const HOST = '127.0.0.1'

const stateOf = ({ page }: Puppet) => page.evaluate(() => window.keeper.state)
const toldOf = ({ page }: Puppet) => page.evaluate(() => window.told)

async function voters(puppets: Puppets, ensemble: string, count: number, prepare = () => {}): Promise<Puppet[]> {
  const tabs: Puppet[] = []
  for (let i = 0; i < count; i++) {
    const tab = await puppets.open()
    await tab.page.evaluate(prepare)
    await openKeeper(tab, ensemble)
    tabs.push(tab)
  }
  await expect
    .poll(async () => (await Promise.all(tabs.map(inspectPuppet))).map((one) => one.voters.length))
    .toEqual(tabs.map(() => count))
  return tabs
}

const create = ({ page }: Puppet, path: string, data: string | null = null): Promise<void> =>
  page.evaluate((at, with_) => window.keeper.create(at, with_).then(() => undefined), path, data)

const childrenOf = ({ page }: Puppet, path: string) =>
  page.evaluate(async (at) => {
    await window.keeper.sync(at)
    return [...(await window.keeper.getChildren(at)).children].sort()
  }, path)

/** 'open', or the code with which Keeper.open rejects. */
const opening = ({ page }: Puppet, ensemble: string) =>
  page.evaluate(
    (name) =>
      window.tabkeeper.Keeper.open({ ensemble: name }).then(
        async (keeper) => {
          await keeper.close()
          return 'open'
        },
        (error) => String(error.code),
      ),
    ensemble,
  )

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin)
  await puppets.start()
})
test.afterEach(() => puppets.end())

/** Keeps the page's workers from measuring the space, so that the disk fills without warning. */
function blindWorkers(): void {
  window.Worker = class extends Worker {
    constructor(url: string | URL, options?: WorkerOptions) {
      // On a full disk even the creation of the probe's folder fails, which would be a measurement.
      const code = `import '${url}'
        delete StorageManager.prototype.estimate
        const { getDirectoryHandle } = FileSystemDirectoryHandle.prototype
        FileSystemDirectoryHandle.prototype.getDirectoryHandle = async function (name, options) {
          if (name === 'tabkeeper-space') throw new TypeError('This worker cannot measure.')
          return getDirectoryHandle.call(this, name, options)
        }`
      super(URL.createObjectURL(new Blob([code], { type: 'text/javascript' })), options)
    }
  }
}

test('full disk: a majority stops and reports it, loses no acked write, and resumes with space', async () => {
  const tabs = await voters(puppets, 'full', 3, blindWorkers)
  const [writer] = tabs as [Puppet, Puppet, Puppet]
  await create(writer, '/w')
  const session = await writer.page.createCDPSession()
  const { usage } = await session.send('Storage.getUsageAndQuota', { origin: puppets.origin })
  await session.send('Storage.overrideQuotaForOrigin', { origin: puppets.origin, quotaSize: usage + 3_000_000 })
  const { acked, code } = await writer.page.evaluate(async () => {
    const done: string[] = []
    // Random bytes cannot be compressed.
    const bytes = crypto.getRandomValues(new Uint8Array(60_000))
    // The browser checks the quota only now and then. So the time counts until it refuses a write,
    // and not the amount that was written.
    const until = performance.now() + 60_000
    for (let n = 0; performance.now() < until; n++) {
      const failed = await window.keeper.create(`/w/${n}`, bytes).then(
        () => null,
        (error) => String(error.code),
      )
      if (failed !== null) return { acked: done, code: failed }
      done.push(String(n))
    }
    return { acked: done, code: null }
  })
  console.log(`full: ${acked.length} writes of 60 kB were acknowledged, then ${code}`)
  expect(code).toMatch(/ConnectionLoss|SessionExpired/)
  // A page whose own log still accepts writes asks for another session, in vain.
  for (const tab of tabs) await expect.poll(() => stateOf(tab)).toMatch(/^(lost|connecting)$/)
  // When two replicas have ended, nothing more is written, so the third one may never reach its own
  // limit.
  const full = (await Promise.all(tabs.map(toldOf))).filter((told) =>
    told.some((one) => /^StorageFailed: .*quota/i.test(one)),
  )
  expect(full.length).toBeGreaterThanOrEqual(2)
  // As long as there is no room, no page can open.
  const another = await puppets.open()
  expect(await opening(another, 'full')).toBe('StorageFailed')
  for (const { page } of tabs) await page.close()
  const freed = await another.page.createCDPSession()
  await freed.send('Storage.overrideQuotaForOrigin', { origin: puppets.origin })
  await openKeeper(another, 'full', 10_000)
  await create(another, '/after')
  const there = new Set(await childrenOf(another, '/w'))
  expect(acked.filter((n) => !there.has(n))).toEqual([])
})

test('site storage is cleared: each running tab reports it immediately and stops; a reload starts fresh', async () => {
  const tabs = await voters(puppets, 'cleared', 3)
  const [first] = tabs as [Puppet, Puppet, Puppet]
  await create(first, '/gone')
  const session = await first.page.createCDPSession()
  await session.send('Storage.clearDataForOrigin', { origin: puppets.origin, storageTypes: 'all' })
  // No page writes, so the replicas must notice it by themselves.
  for (const tab of tabs) {
    await expect.poll(() => stateOf(tab)).toBe('lost')
    expect(await toldOf(tab)).toContainEqual(expect.stringMatching(/^StorageFailed/))
  }
  // The browser gave the site new storage with new locks. This page keeps the old locks as long as
  // it lives.
  await first.page.evaluate(() => window.keeper.close())
  expect(await opening(first, 'cleared')).toBe('WorkerFailed')
  for (const { page } of tabs.slice(1)) await page.close()
  await first.page.reload()
  await first.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
  await openKeeper(first, 'cleared')
  expect(await childrenOf(first, '/')).toEqual(['zookeeper'])
})

test('a voter whose database is deleted stops, reports it and rejoins as a new replica; others continue', async () => {
  const tabs = await voters(puppets, 'deleted', 3)
  const [first, second] = tabs as [Puppet, Puppet, Puppet]
  await create(first, '/kept')
  const { replica } = await inspectPuppet(second)
  await first.page.evaluate(async (id) => {
    const names = (await indexedDB.databases()).map(({ name }) => name ?? '')
    const name = names.find((one) => one.startsWith('tabkeeper/deleted/') && one.endsWith(`/${id}`)) ?? ''
    await new Promise<void>((resolve, reject) => {
      const request = indexedDB.deleteDatabase(name)
      request.onsuccess = () => resolve()
      request.onerror = () => reject(request.error)
    })
  }, replica)
  await expect.poll(() => stateOf(second)).toBe('lost')
  expect(await toldOf(second)).toContainEqual(expect.stringMatching(/^StorageFailed/))
  await create(first, '/on')
  await second.page.evaluate(() => window.keeper.close())
  await openKeeper(second, 'deleted')
  const again = await inspectPuppet(second)
  expect(again.replica).not.toBe(replica)
  expect(await childrenOf(second, '/')).toEqual(['kept', 'on', 'zookeeper'])
  await expect
    .poll(async () => [...(await inspectPuppet(first)).voters].sort())
    .toEqual((await Promise.all(tabs.map(inspectPuppet))).map((one) => one.replica).sort())
})

test('a browser restored from a backup detects it, and does not vote until it has caught up', async ({ server }) => {
  const secret = 'correct horse battery staple'
  const signal = await SignalServer.start({ listen: { host: HOST, port: 0 } })
  const options = { secret, signaling: [`ws://${HOST}:${signal.address.port}/`] }
  // With three browsers, each has a vote.
  const elsewhere = [new Puppets(server.origin), new Puppets(server.origin)] as const
  try {
    for (const browser of elsewhere) await browser.start()
    const enter = async (browser: Puppets): Promise<Puppet> => {
      const tab = await browser.open()
      await openKeeper(tab, 'restored', 10_000, options)
      return tab
    }
    const here = await enter(puppets)
    const others = [await enter(elsewhere[0]), await enter(elsewhere[1])] as [Puppet, Puppet]
    const allVote = (tab: Puppet) =>
      expect
        .poll(async () => (await Promise.all([tab, ...others].map(inspectPuppet))).map((one) => one.voters.length))
        .toEqual([3, 3, 3])
    await allVote(here)
    const { replica } = await inspectPuppet(here)
    await create(here, '/before')

    // The backup is restored later, so the votes and acknowledgements in between are forgotten.
    await puppets.quit()
    const copy = puppets.keepCopy()
    await puppets.start()
    const between = await enter(puppets)
    expect((await inspectPuppet(between)).replica).toBe(replica)
    await allVote(between)
    for (let n = 0; n < 20; n++) await create(between, `/between-${n}`)
    await puppets.kill()
    puppets.putBack(copy)
    await puppets.start()

    const after = await enter(puppets)
    expect((await inspectPuppet(after)).replica).toBe(replica)
    await expect
      .poll(() => toldOf(after))
      .toContainEqual(expect.stringMatching(/^WentBackwards: .* has recorded more of this replica than its disk has/))
    expect(await childrenOf(after, '/')).toHaveLength(22)
    await allVote(after)
    const marks = async (tab: Puppet) => tab.page.evaluate(async () => (await window.keeper.inspect()).marks)
    const seen = await Promise.all([after, ...others].map(marks))
    console.log('restored:', JSON.stringify(seen))
    await create(after, '/after')
    expect(await childrenOf(others[0], '/')).toContain('after')
  } finally {
    for (const browser of elsewhere) await browser.end()
    await signal.close()
  }
})

/** Restarts the browser, and opens a page in which a measurement has taken all the space. */
async function restartMeasuring(measurement: 'is running' | 'was interrupted'): Promise<Puppet> {
  await puppets.quit()
  await puppets.start()
  const tab = await puppets.open()
  await tab.page.evaluate(async (isRunning) => {
    const root = await navigator.storage.getDirectory()
    const folder = await root.getDirectoryHandle('tabkeeper-space', { create: true })
    const stream = await (await folder.getFileHandle('probe', { create: true })).createWritable()
    await stream.truncate(40e6)
    if (!isRunning) return stream.close()
    // The open stream keeps the file from being deleted, until a write waits for the measurement.
    void navigator.locks.request('tabkeeper-space', async () => {
      while (!(await navigator.locks.query()).pending?.some(({ name }) => name === 'tabkeeper-space'))
        await new Promise((resolve) => setTimeout(resolve, 20))
      await stream.abort()
    })
  }, measurement === 'is running')
  const session = await tab.page.createCDPSession()
  await session.send('Storage.overrideQuotaForOrigin', { origin: puppets.origin, quotaSize: 40e6 })
  return tab
}

for (const [log, measurement] of [
  ['its log', 'was interrupted'],
  ['its log', 'is running'],
  ['a new log', 'is running'],
] as const)
  test(`a page opens ${log} although a measurement of the space ${measurement}, and has taken all of it`, async () => {
    const [first] = (await voters(puppets, 'measured', 1)) as [Puppet]
    await create(first, '/kept')
    await first.page.evaluate(() => window.keeper.close())

    const tab = await restartMeasuring(measurement)
    await openKeeper(tab, log === 'its log' ? 'measured' : 'another', 10_000)
    await create(tab, '/w')
    expect((await childrenOf(tab, '/')).includes('kept')).toBe(log === 'its log')
  })

test('a new browser opens its first log although a measurement of the space was interrupted', async () => {
  const tab = await restartMeasuring('was interrupted')
  await openKeeper(tab, 'first', 10_000)
  await create(tab, '/w')
  expect(await childrenOf(tab, '/')).toContain('w')
})

test('a new browser whose disk is full names that as the reason why it cannot open', async () => {
  const { page } = await puppets.open()
  const session = await page.createCDPSession()
  await session.send('Storage.overrideQuotaForOrigin', { origin: puppets.origin, quotaSize: 1 })
  const [open, openGroup] = await page.evaluate(async () => {
    const { Keeper } = window.tabkeeper
    return [
      await Keeper.open({ ensemble: 'full' }).then(String, String),
      await Keeper.openGroup({ name: 'full', onInvitation: () => true }).then(String, String),
    ]
  })
  expect(open).toContain('QuotaExceededError')
  expect(openGroup).toContain('Free some space.')
})

for (const [browser, measurement] of [
  ['a new', 'was interrupted'],
  ['a used', 'was interrupted'],
  ['a used', 'is running'],
] as const)
  test(`${browser} browser remembers a group although a measurement of the space ${measurement}`, async () => {
    const openGroup = ({ page }: Puppet, name: string): Promise<string> =>
      page.evaluate(async (group) => {
        const keeper = await window.tabkeeper.Keeper.openGroup({ name: group, onInvitation: () => true })
        await keeper.close()
        return keeper.ensemble
      }, name)
    if (browser === 'a used') await openGroup(await puppets.open(), 'earlier')

    const created = await openGroup(await restartMeasuring(measurement), 'notes')
    expect(await openGroup(await puppets.open(), 'notes')).toBe(created)
  })
