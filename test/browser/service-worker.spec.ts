// A keeper in a service worker or a dedicated worker, next to the pages of its browser.
import { VERSION } from '../../src/base/build.ts'
import type { Keeper } from '../../src/index.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { expect, type Page, test } from './fixtures.ts'
import { REMOTE_WORKER, WORKER_CONTROL } from './worker-scripts.ts'

/** No session times out during a test, so only the detection of a stop can free its locks. */
const OPTIONS = { ensemble: 'shared', sessionTimeout: 600_000 }

/** The worker of a page that has no keeper itself. */
class Remote {
  readonly #page: Page

  private constructor(page: Page) {
    this.#page = page
  }

  static async start(page: Page | undefined, kind: 'service' | 'dedicated', version = VERSION): Promise<Remote> {
    if (page === undefined) throw new Error('no page')
    await page.evaluate(WORKER_CONTROL)
    await page.evaluate(`startWorker('${kind}', '${REMOTE_WORKER}?version=${version}')`)
    return new Remote(page)
  }

  evaluate(code: string): Promise<unknown> {
    return this.#page.evaluate(`inWorker(${JSON.stringify(code)})`)
  }

  /** Resolves with `opened`, or with the error. The keeper's notices are collected in `notices`. */
  open(options: object = {}): Promise<unknown> {
    const given = JSON.stringify({ ...OPTIONS, ...options })
    return this.evaluate(`tabkeeper.Keeper.open({
      ...${given}, host: tabkeeper.workerHost(), onNotice: ({ code }) => (self.notices ??= []).push(code),
    }).then((keeper) => ((self.keeper = keeper), 'opened'), (error) => error.code + ': ' + error.message)`)
  }

  do<R>(run: (keeper: Keeper) => R): Promise<Awaited<R>> {
    return this.evaluate(`(${run})(keeper)`) as never
  }

  /** Keeps a dedicated worker's thread busy until the result is called. */
  async block(): Promise<() => Promise<void>> {
    const url = await this.#page.evaluate(() => URL.createObjectURL(new Blob(['blocked'])))
    // The loop ends when the page has revoked this address.
    await this.evaluate(`new Promise((resolve) => setTimeout(resolve, 500)).then(() => void setTimeout(() => {
      try {
        for (;;) {
          const request = new XMLHttpRequest()
          request.open('GET', '${url}', false)
          request.send()
          for (const until = Date.now() + 200; Date.now() < until; );
        }
      } catch {}
    }))`)
    return () => this.#page.evaluate((address) => URL.revokeObjectURL(address), url)
  }

  async stop(): Promise<void> {
    const session = await this.#page.context().newCDPSession(this.#page)
    await session.send('ServiceWorker.enable')
    await session.send('ServiceWorker.stopAllWorkers')
    await session.detach()
  }
}

async function openIn(page: Page | undefined, options: object = {}): Promise<Page> {
  if (page === undefined) throw new Error('no page')
  await page.evaluate(
    async (given) => {
      window.keeper = await window.tabkeeper.Keeper.open(given)
    },
    { ...OPTIONS, ...options },
  )
  return page
}

const roleOf = (page: Page): Promise<string> => page.evaluate(async () => (await window.keeper.inspect()).role)

for (const [kind, tag] of [
  ['service', []],
  ['dedicated', ['@slow']],
] as const) {
  test(`a ${kind} worker shares the tree, locks, jobs and files with a page, until a sign-out`, {
    tag: [...tag],
  }, async ({ tabs }) => {
    const [holder, other] = await tabs(2)
    const worker = await Remote.start(holder, kind)
    expect(await worker.open()).toBe('opened')
    await worker.do(async (keeper) => {
      await keeper.cell('greeting').set('from the worker')
      await keeper.locks.acquire('door')
      await keeper.queue('work').worker({ shout: async (file) => new Blob([`${await (file as Blob).text()}!`]) })
    })
    const page = await openIn(other)
    const seen = await page.evaluate(async () => {
      const { keeper } = window
      const job = await keeper.queue('work').map('shout', [new Blob(['a']), new Blob(['b'.repeat(2_000_000)])])
      const texts = await Promise.all((await job.result()).map((file) => (file as Blob).text()))
      const isFree = await keeper.locks.request('door', { ifAvailable: true }, (hold) => hold !== null)
      return [(await keeper.cell('greeting').get())?.value, isFree, texts.map((text) => text.slice(-3))]
    })
    expect(seen).toEqual(['from the worker', false, ['a!', 'bb!']])
    await expect.poll(() => roleOf(page)).toBe('leading')

    await page.evaluate(() => window.tabkeeper.Keeper.forget({ ensemble: 'shared', force: true }))
    expect(await worker.evaluate('[keeper.state, notices.at(-1), troubles]')).toEqual(['closed', 'Removed', []])
    const left = await page.evaluate(async () => {
      const { held = [] } = await navigator.locks.query()
      return [...held, ...(await indexedDB.databases())].flatMap(({ name = '' }) =>
        /shared|[0-9a-f]{32}/.test(name) ? [name] : [],
      )
    })
    expect(left).toEqual([])
    expect(await worker.open({ create: 'never' })).toMatch(/^NoNode/)
  })
}

test('stops of a service worker free its locks, and fail only a task that must not start twice', async ({ tabs }) => {
  const [holder, other] = await tabs(2)
  const worker = await Remote.start(holder, 'service')
  const workForever = (): Promise<void> =>
    worker.do(async (keeper) => {
      await keeper.locks.acquire('door')
      await new Promise<void>((resolve) => {
        const hang = async (name: unknown): Promise<void> => {
          await keeper.counter(String(name)).add(1)
          if (name === 'ordinary') resolve()
          await new Promise(() => undefined)
        }
        void keeper.queue('work').worker({ hang }, { slots: 2 })
      })
    })
  await worker.open()
  await worker.do(async (keeper) => {
    await keeper.queue('work').add('hang', 'once', { id: 'once', maxCrashes: 0 })
    await keeper.queue('work').add('hang', 'ordinary', { id: 'ordinary' })
  })
  // Nothing watches the first four stops. The next keeper has to find out about them.
  for (let round = 0; round < 4; round++) {
    await workForever()
    await worker.stop()
    await worker.open()
  }
  await workForever()
  const page = await openIn(other)
  await worker.stop()
  const outcome = await page.evaluate(async () => {
    const { keeper } = window
    await keeper.locks.acquire('door')
    const queue = keeper.queue('work')
    const [once, ordinary] = [queue.handle('hang', 'once'), queue.handle('hang', 'ordinary')]
    while ((await ordinary.report()).state === 'running') await new Promise((next) => setTimeout(next, 50))
    const { reason, crashes } = await ordinary.report()
    await queue.worker({ hang: () => 'done in the page' })
    const starts = [await keeper.counter('once').get(), await keeper.counter('ordinary').get()]
    return { reason, crashes, starts, result: await ordinary.result(), once: (await once.report()).failure?.name }
  })
  expect(outcome).toEqual({
    reason: expect.stringMatching(/the browser stopped their worker: 5$/),
    crashes: 0,
    starts: [1, 5],
    result: 'done in the page',
    once: 'WorkerCrashed',
  })
})

test('a service worker ends the session of the last page, which has crashed', async ({ tabs, crash, context }) => {
  const [holder] = await tabs(1)
  const worker = await Remote.start(holder, 'dedicated')
  await worker.open()
  await worker.do((keeper) => keeper.close())
  const page = await openIn((await tabs(1))[0])
  await page.evaluate(async () => void (await window.keeper.locks.acquire('door')))
  await crash(page)
  const next = await Remote.start(await context.newPage().then(loadBlank), 'service')
  await next.open()
  expect(await next.do((keeper) => keeper.locks.request('door', () => 'got it'))).toBe('got it')
})

const loadBlank = (page: Page): Promise<Page> => page.goto('/test/browser/pages/blank.html').then(() => page)

for (const hasOwnScript of [false, true]) {
  const which = hasOwnScript ? ' with the option `worker`' : ''
  test(`a worker that is busy in a handler holds up neither a new page nor an open one${which}`, async ({ tabs }) => {
    const [holder, page] = (await tabs(2)) as [Page, Page]
    const worker = await Remote.start(holder, 'dedicated')
    await worker.open()
    await worker.do((keeper) => keeper.counter('steps').add(1))
    let unblock = await worker.block()
    await page.evaluate(
      async ({ given, hasOwnScript }) => {
        const own = { worker: () => new Worker('/workers/replica.ts', { type: 'module' }) }
        window.keeper = await window.tabkeeper.Keeper.open({ ...given, ...(hasOwnScript && own) })
      },
      { given: OPTIONS, hasOwnScript },
    )
    const step = () => page.evaluate(() => window.keeper.counter('steps').add(1))
    await step()
    await unblock()
    await worker.do((keeper) => keeper.counter('steps').add(1))

    const epochOf = () => page.evaluate(async () => (await window.keeper.inspect()).epoch)
    await expect.poll(() => roleOf(page)).toBe('leading')
    const epoch = await epochOf()
    unblock = await worker.block()
    await step()
    expect(await epochOf()).toEqual(epoch)
    await unblock()
    expect(await worker.do((keeper) => keeper.sync().then(() => keeper.counter('steps').get()))).toBe(4)
  })
}

test('a newer service worker leaves the pages alone until it is activated, and an older one ends @slow', async ({
  tabs,
}) => {
  const [first, second, other] = await tabs(3)
  const older = await Remote.start(first, 'service', VERSION - 1)
  expect(await older.open()).toBe('opened')
  const page = await openIn(other)
  await expect.poll(() => older.evaluate('[keeper.state, notices.at(-1)]')).toEqual(['closed', 'UpdateNeeded'])
  expect(await older.open()).toMatch(/^UpdateNeeded/)

  // The pages that it controls keep its successor waiting.
  await older.evaluate('clients.claim()')
  const newer = await Remote.start(second, 'service', VERSION + 1)
  const opened = newer.open()
  await expect.poll(() => newer.evaluate('self.notices')).toEqual(['Starting'])
  await page.evaluate(() => window.keeper.cell('title').set('still open'))
  await newer.evaluate('void skipWaiting()')
  expect(await opened).toBe('opened')
  expect(await newer.do(async (keeper) => (await keeper.cell('title').get())?.value)).toBe('still open')
  await expect.poll(() => page.evaluate(() => window.keeper.state)).toBe('closed')
})

test('a worker refuses an ensemble that may have members in other browsers', async ({ tabs }) => {
  const [holder, other] = await tabs(2)
  const worker = await Remote.start(holder, 'service')
  const page = await openIn(other, { secret: 'a secret of 16 bytes or more' })
  await page.evaluate(() => window.keeper.cell('title').set('secret'))
  for (const options of [{}, { secret: 'a secret' }, { signaling: [page.url().replace('http', 'ws')], secret: null }])
    expect(await worker.open(options)).toMatch(/^Unsupported: .*cannot hand over a group's vote/)
  await expect(worker.evaluate("tabkeeper.Keeper.open({ ensemble: 'shared' })")).rejects.toThrow(/workerHost/)
  const group = "tabkeeper.Keeper.openGroup({ name: 'mine', host: tabkeeper.workerHost() })"
  await expect(worker.evaluate(group)).rejects.toThrow(/Unsupported: openGroup .* in a page/)
})

test('a worker refuses an ensemble that a page has shared without a secret', async ({ tabs }) => {
  const [holder, other] = await tabs(2)
  const worker = await Remote.start(holder, 'service')
  await other?.evaluate(async (given) => {
    const signaling = { join: async () => undefined, send: () => undefined, leave: () => undefined }
    window.keeper = await window.tabkeeper.Keeper.open({ ...given, signaling, secret: null, create: 'always' })
    await window.keeper.cell('title').set('shared')
  }, OPTIONS)
  const reason = /^Unsupported: .*cannot hand over a group's vote/
  expect(await worker.open()).toMatch(reason)
  await other?.evaluate(() => window.keeper.close())
  expect(await worker.open()).toMatch(reason)
})

for (const { secret, isBusy } of [
  { secret: null, isBusy: false },
  { secret: 'a secret of 16 bytes or more', isBusy: false },
  { secret: 'a secret of 16 bytes or more', isBusy: true },
]) {
  const how = `${secret === null ? 'without' : 'with'} a secret${isBusy ? ', while the worker is busy' : ''}`
  test(`a worker ends and keeps no vote when a page starts to share its ensemble ${how}`, async ({ tabs }) => {
    const [holder, page] = (await tabs(2)) as [Page, Page]
    const worker = await Remote.start(holder, isBusy ? 'dedicated' : 'service')
    await worker.open()
    await worker.do(async (keeper) => {
      await keeper.cell('title').set('from the worker')
      await keeper.locks.acquire('door')
    })
    // The worker is slow to close, so it still runs when the page announces itself.
    await worker.evaluate(`void (new BroadcastChannel('tabkeeper:shared').onmessage = () => {
      for (const until = Date.now() + 800; Date.now() < until; );
    })`)
    const unblock = isBusy ? await worker.block() : undefined
    const title = await page.evaluate(
      async (given) => {
        const signaling = { join: async () => undefined, send: () => undefined, leave: () => undefined }
        window.keeper = await window.tabkeeper.Keeper.open({ ...given, signaling })
        return (await window.keeper.cell('title').get())?.value
      },
      { ...OPTIONS, secret },
    )
    expect(title).toBe('from the worker')
    await unblock?.()
    await expect.poll(() => worker.evaluate('keeper.state')).toBe('closed')
    expect(await worker.evaluate("keeper.notices.filter(({ code }) => code === 'WorkerFailed')")).toContainEqual(
      expect.objectContaining({ message: expect.stringMatching(/cannot hand over a group's vote/) }),
    )
    await page.evaluate(() => window.keeper.locks.request('door', () => undefined))
    const otherVoters = () =>
      page.evaluate(async () => {
        const { voters, replica } = await window.keeper.inspect()
        return voters.filter((id) => id !== replica)
      })
    await expect.poll(otherVoters).toEqual([])
    // With this notice, a page that has no data yet gives up after 2 s.
    expect(await page.evaluate(() => window.keeper.notices.map(({ code }) => code))).not.toContain('WrongSecret')
    expect(await worker.open()).toMatch(/^Unsupported/)
  })
}

test('the service worker of the guide sends what a page has left, and closes its keeper', async ({ tabs }) => {
  const [program = ''] = blocksOf('test/browser/service-worker.spec.ts', 'docs/guides/service-workers.md', 1)
  const [holder] = await tabs(1)
  const page = await openIn(holder, { ensemble: 'outbox-user-7' })
  await page.evaluate(async () => {
    for (const text of ['draft', 'final']) await window.keeper.queue('outbox').add('edit', { text })
    await window.keeper.close()
  })
  const sent: unknown[] = []
  await page.context().route('**/api/changes', (route, request) => {
    sent.push(request.postDataJSON().text)
    return route.fulfill({ status: 204 })
  })
  const worker = await Remote.start(page, 'service')
  // background-sync.spec.ts has the browser's own event.
  await worker.evaluate(`new Promise((waitUntil) => {
    ${program.replace(/import (.*) from .*/, 'const $1 = tabkeeper')}
    dispatchEvent(Object.assign(new Event('sync'), { waitUntil }))
  })`)
  expect(sent).toEqual(['draft', 'final'])
  await expect.poll(() => page.evaluate(async () => (await navigator.locks.query()).held)).toEqual([])
})
