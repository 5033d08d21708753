// What a released build has stored opens with today's, and servers of recent releases work
// together with today's pages.

import { mixedSince, RELEASES, type Release } from '../fixtures/releases/releases.ts'
import { CONTINUED, continueAfter06, storeWith06 } from '../fixtures/releases/stored-by-0.6.ts'
import { CONTINUED_AFTER_07, continueAfter07, storeWith07 } from '../fixtures/releases/stored-by-0.7.ts'
import { CONTINUED_AFTER_08, continueAfter08, storeWith08 } from '../fixtures/releases/stored-by-0.8.ts'
import { connected, overTcp } from '../integration/zookeeper/clients.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, inspect, loadRelease, open, settled } from './in-page.ts'
import { test } from './servers.ts'

const secret = 'a secret of 16 bytes or more'
const LISTEN = ['--listen', '127.0.0.1:0']
const GATEWAY_PORT = /serving ZooKeeper clients at 127\.0\.0\.1:(\d+)/

for (const release of RELEASES) {
  test(`nodes, tasks and schedules stored by three tabs of ${release} open in a tab of the current build`, async ({
    profile,
  }) => {
    const old = await profile.tabs(3)
    for (const page of old) await open(await loadRelease(page, release), 'app')
    await settled(old)
    await old[1]?.evaluate(async () => {
      await window.keeper.create('/note', 'stored')
      const queue = window.keeper.queue('q')
      await queue.add('double', 21, { id: 'waiting' })
      await queue.schedule('often', { every: 1000 }, { name: 'tick', input: null })
    })
    await profile.restart()
    const [today] = (await profile.tabs(1)) as [Page]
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
  })

  test(`the folder of a gateway of ${release} opens in the current build`, async ({ servers }) => {
    const names = Array.from({ length: 50 }, (_, n) => `n${n}`)
    for (const build of [release, 'today'] as const) {
      const gateway = servers.command(build, ['gateway', ...LISTEN, '--data', servers.folder])
      const client = await connected(overTcp(Number(await gateway.waitFor(GATEWAY_PORT))), { plain: true })
      if (build !== 'today') await Promise.all(names.map((name) => client.create(`/${name}`, name)))
      expect((await client.getChildren('/')).children).toEqual(expect.arrayContaining(names))
      await client.close()
      gateway.kill('SIGTERM')
      await gateway.exit
    }
  })
}

// Release 0.4 was the first to store these.
for (const release of RELEASES.slice(RELEASES.indexOf('0.4'))) {
  test(`an unfinished job, task files, a guest link and a remembered group of ${release} open in the current build`, async ({
    profile,
    browsers,
    servers,
  }) => {
    const group = { name: 'album', signaling: [await servers.signal()] }
    const [old] = (await profile.tabs(1)) as [Page]
    const link = await (await loadRelease(old, release)).evaluate(async (options) => {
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
    await profile.restart()

    const [today] = (await profile.tabs(1)) as [Page]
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
      await queue.serveGuests()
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
      link,
    )
    expect(await found).toEqual({
      labels: Array.from({ length: 20 }, (_, n) => `photo ${n}!`),
      runs: 15,
      size: 5,
      doubled: Array.from({ length: 300 }, (_, n) => 2 * n),
    })
  })
}

for (const [release, details] of mixedSince('0.5')) {
  test(
    `pages and signaling servers of ${release} and of today take turns with one server log`,
    details,
    async ({ browsers, servers }) => {
      const turns: readonly (readonly [server: Release | 'today', page: Release | 'today'])[] = [
        [release, release],
        [release, 'today'],
        ['today', release],
        ['today', 'today'],
      ]
      let port = '0'
      for (const [turn, [serverBuild, pageBuild]] of turns.entries()) {
        const args = ['signal', '--listen', `127.0.0.1:${port}`, '--keep', servers.folder]
        const server = servers.command(serverBuild, turn === 0 ? [...args, '--first-start'] : args)
        port = await server.waitFor(/introducing pages at \S*127\.0\.0\.1:(\d+)/)
        // Each turn has a new browser, which can get the data only from the server.
        const [page] = (await browsers(1)) as [Page]
        if (pageBuild !== 'today') await loadRelease(page, pageBuild)
        await open(page, 'app', { signaling: [`ws://127.0.0.1:${port}/`], secret })
        // An invitation moves the vote to the server.
        await page.evaluate(() => window.keeper.invitation())
        const { replica } = await inspect(page)
        await expect.poll(async () => (await inspect(page)).voters).not.toContain(replica)
        await page.evaluate(
          (n) => window.keeper.create(`/turns/${n}`, null, { parents: true }).then(() => undefined),
          turn,
        )
        expect(await childrenOf(page, '/turns')).toHaveLength(turn + 1)
        await page.close()
        server.kill('SIGTERM')
        await server.exit
      }
    },
  )

  for (const [gatewayBuild, pageBuild] of [
    [release, 'today'],
    ['today', release],
  ] as const) {
    test(
      `a gateway of ${gatewayBuild} leads a page of ${pageBuild}, and dispatches its tasks`,
      details,
      async ({ tabs, servers }) => {
        const signal = await servers.signal()
        const [page] = (await tabs(1)) as [Page]
        if (pageBuild !== 'today') await loadRelease(page, pageBuild)
        await open(page, 'app', { signaling: [signal], secret })
        const args = ['gateway', ...LISTEN, '--data', servers.folder, '--ensemble', 'app', '--signal', signal]
        await servers.command(gatewayBuild, args, { TABKEEPER_SECRET: secret }).waitFor(GATEWAY_PORT)
        await expect.poll(async () => (await inspect(page)).role).toBe('observing')
        const result = await page.evaluate(async () => {
          const queue = window.keeper.queue('q')
          await queue.worker({ double: (n: unknown) => 2 * Number(n) })
          return (await queue.add('double', 21)).result()
        })
        expect(result).toBe(42)
      },
    )
  }
}

// Release 0.5 was the first to store these.
for (const release of RELEASES.slice(RELEASES.indexOf('0.5'))) {
  test(`packed inputs and results of ${release} open in the current build`, async ({ profile }) => {
    const [old] = (await profile.tabs(1)) as [Page]
    await open(await loadRelease(old, release), 'app')
    const storedFiles = await old.evaluate(async () => {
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
    await profile.restart()

    const [today] = (await profile.tabs(1)) as [Page]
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

  test(`a job of ${release} recognizes its inputs by their digests, before and after it runs`, async ({ profile }) => {
    /** Adds a job with inputs of every kind. Returns `added`, or the code of the error. */
    const add = (page: Page, lastInput: string): Promise<string> =>
      page.evaluate(async (last) => {
        const kinds = [null, { a: [1, '1'] }, new Map([[1, 2]]), new Float32Array([1.5]), new File(['x'], 'x.jpg')]
        try {
          const job = await window.keeper.queue('q').map('one', [...kinds, ...Array(50).keys(), last], { id: 'known' })
          await job.added
          return 'added'
        } catch (error) {
          return (error as { code: string }).code
        }
      }, lastInput)
    const [old] = (await profile.tabs(1)) as [Page]
    await open(await loadRelease(old, release), 'app')
    expect(await add(old, 'same')).toBe('added')
    await profile.restart()

    const [today] = (await profile.tabs(1)) as [Page]
    await open(today, 'app')
    expect([await add(today, 'other'), await add(today, 'same')]).toEqual(['NodeExists', 'added'])
    const results = await today.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await queue.worker({ one: () => 1 })
      return (await queue.job('known'))?.result()
    })
    expect(results).toEqual(Array(56).fill(1))
    expect([await add(today, 'other'), await add(today, 'same')]).toEqual(['NodeExists', 'added'])
  })

  test(`a named link of ${release} keeps its terms, admits a guest of ${release}, and can be revoked`, async ({
    profile,
    browsers,
    servers,
  }) => {
    const options = { signaling: [await servers.signal()], secret: new Uint8Array(32).fill(1) }
    const [old] = (await profile.tabs(1)) as [Page]
    await open(await loadRelease(old, release), 'app', options)
    const link = await old.evaluate(() =>
      window.keeper.invitation({ role: 'guest', queue: 'q', tasks: ['double'], name: 'library', expires: 3_600_000 }),
    )
    const listed = await old.evaluate(() => window.keeper.guestLinks())
    expect(listed).toMatchObject([{ name: 'library', expiresAt: expect.anything() }])
    await profile.restart()

    const [today] = (await profile.tabs(1)) as [Page]
    await open(today, 'app', options)
    expect(await today.evaluate(() => window.keeper.guestLinks())).toMatchObject([...listed])
    await today.evaluate(async () => void (await window.keeper.queue('q').serveGuests()))
    const [guest] = (await browsers(1)) as [Page]
    await loadRelease(guest, release)
    const work = await guest.evaluateHandle(
      (text) => window.tabkeeper.workFor(text, { double: (n: number) => 2 * n }),
      link,
    )
    expect(await today.evaluate(async () => (await window.keeper.queue('q').add('double', 21)).result())).toBe(42)
    await today.evaluate((id) => window.keeper.revoke(id), listed[0]?.id ?? '')
    expect(await work.evaluate(({ ended }) => ended)).toBe('revoked')
  })
}

const keeperOf = (page: Page) => page.evaluateHandle(() => window.keeper)

test('spilled results, the ledger of a job and a stopped group of 0.6 open in the current build', async ({
  profile,
}) => {
  const [old] = (await profile.tabs(1)) as [Page]
  await open(await loadRelease(old, '0.6'), 'app')
  expect((await (await keeperOf(old)).evaluate(storeWith06)).files).toBeGreaterThan(0)
  await profile.restart()

  const [today] = (await profile.tabs(1)) as [Page]
  await open(today, 'app')
  expect(await (await keeperOf(today)).evaluate(continueAfter06)).toEqual(CONTINUED)
})

test('mapped ids, an incomplete job and a half-deleted job of 0.7 open in the current build', async ({ profile }) => {
  const [old] = (await profile.tabs(1)) as [Page]
  await open(await loadRelease(old, '0.7'), 'app')
  expect(await (await keeperOf(old)).evaluate(storeWith07)).toMatch(/5 results .*deleted/)
  await profile.restart()

  const [today] = (await profile.tabs(1)) as [Page]
  await open(today, 'app')
  expect(await (await keeperOf(today)).evaluate(continueAfter07)).toEqual(CONTINUED_AFTER_07)
})

test('the meta of jobs of 0.8, and results in the tree, open in the current build and from the server log', async ({
  profile,
  browsers,
  servers,
}) => {
  const server = servers.command('0.8', ['signal', ...LISTEN, '--keep', servers.folder, '--first-start'])
  const port = await server.waitFor(/introducing pages at \S*127\.0\.0\.1:(\d+)/)
  const options = { signaling: [`ws://127.0.0.1:${port}/`], secret }
  const [old] = (await profile.tabs(1)) as [Page]
  await open(await loadRelease(old, '0.8'), 'app', options)
  // An invitation moves the vote to the server, which then has every committed write.
  await old.evaluate(() => window.keeper.invitation())
  const { replica } = await inspect(old)
  await expect.poll(async () => (await inspect(old)).voters).not.toContain(replica)
  await (await keeperOf(old)).evaluate(storeWith08)
  await profile.restart()
  server.kill('SIGTERM')
  await server.exit
  const args = ['signal', '--listen', `127.0.0.1:${port}`, '--keep', servers.folder]
  await servers.command('today', args).waitFor(/introducing pages/)

  // The server stores no files, so a new browser can read only results that are in the tree.
  const [fresh] = (await browsers(1)) as [Page]
  await open(fresh, 'app', options)
  expect(await (await keeperOf(fresh)).evaluate(continueAfter08)).toEqual(CONTINUED_AFTER_08)
  await fresh.evaluate(() => window.keeper.close())

  const [today] = (await profile.tabs(1)) as [Page]
  await open(today, 'app', options)
  expect(await (await keeperOf(today)).evaluate(continueAfter08)).toEqual({ ...CONTINUED_AFTER_08, runs: 0 })
})
