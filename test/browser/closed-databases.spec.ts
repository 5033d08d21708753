import { expect, type Page, test } from './fixtures.ts'

declare global {
  interface Window {
    /** As in WebKit: no worker of this document can open databases any more. */
    dead: boolean
    done: string[]
    refused: string[]
    halt: boolean
  }
}

/**
 * Runs in each worker before the library. The browser's part: it closes the databases, as Safari
 * does with those of pages in the background, in the middle of any write.
 */
const IN_WORKER = `
  const open = new Set(), closed = new WeakSet(), { transaction } = IDBDatabase.prototype
  const server = 'Connection to Indexed Database server lost. Refresh the page to try again'
  IDBDatabase.prototype.transaction = function (...given) {
    if (closed.has(this)) throw new DOMException('The database connection is closing.', 'InvalidStateError')
    open.add(this)
    const made = transaction.apply(this, given)
    running.add(made)
    made.addEventListener('complete', () => running.delete(made))
    return made
  }
  const running = new Set()
  if (DEAD) IDBFactory.prototype.open = () => { throw new DOMException(server, 'UnknownError') }
  new BroadcastChannel('background').onmessage = () => {
    for (const made of running) try { made.abort() } catch {}
    for (const database of open) { closed.add(database); database.close(); database.dispatchEvent(new Event('close')) }
    open.clear()
  }`

const IN_PAGE = `{
  const Plain = Worker
  Worker = class extends Plain {
    constructor(url, options) {
      const first = ${JSON.stringify(IN_WORKER)}.replace('DEAD', String(window.dead === true))
      const modules = ['data:text/javascript,' + encodeURIComponent(first), new URL(url, location.href).href]
      const text = modules.map((module) => 'import ' + JSON.stringify(module)).join('\\n')
      super(URL.createObjectURL(new Blob([text], { type: 'text/javascript' })), options)
    }
  }
}`

/** Creates one node after the other, and notes which were acknowledged. */
const keepCreating = (page: Page, name: string): Promise<void> =>
  page.evaluate((own) => {
    ;[window.done, window.refused, window.halt] = [[], [], false]
    const create = async (): Promise<void> => {
      for (let n = 0; !window.halt; n++)
        await window.keeper.create(`/w/${own}-${n}`).then(
          () => window.done.push(`${own}-${n}`),
          ({ code }) => window.refused.push(String(code)),
        )
    }
    window.kept = create()
  }, name)

test.beforeEach(({ context }) => context.addInitScript(IN_PAGE))

for (const [what, dead] of [
  ['', false],
  [', which only a new document can open again', true],
] as const)
  test(`the browser closes all databases amid writes${what}: keepers recover, and no acked write is lost`, {
    tag: dead ? [] : '@gate',
  }, async ({ tabs }) => {
    const pages = (await tabs(2)) as [Page, Page]
    const sessions: string[] = []
    for (const page of pages)
      sessions.push(
        await page.evaluate(async () => {
          window.told = []
          window.keeper = await window.tabkeeper.Keeper.open({
            ensemble: 'background',
            onNotice: ({ code, message }) => window.told.push(`${code}: ${message}`),
          })
          return String(window.keeper.sessionId)
        }),
      )
    await pages[0].evaluate(() => window.keeper.create('/w').then(() => undefined))
    await Promise.all(pages.map((page, i) => keepCreating(page, String(i))))
    for (let round = 0; round < 2; round++) {
      const counts = await Promise.all(pages.map((page) => page.evaluate(() => window.done.length)))
      for (const [i, page] of pages.entries())
        await page.waitForFunction((had) => window.done.length > had + 20, counts[i] ?? 0, { polling: 50 })
      for (const page of pages)
        await page.evaluate((isDead) => {
          window.dead = isDead
        }, dead)
      await pages[0].evaluate(() => new BroadcastChannel('background').postMessage(''))
    }
    const counts = await Promise.all(pages.map((page) => page.evaluate(() => window.done.length)))
    for (const [i, page] of pages.entries())
      await page.waitForFunction((had) => window.done.length > had + 20, counts[i] ?? 0, { polling: 50 })
    // The last write of each page must be answered before the read that is to show it.
    for (const page of pages)
      await page.evaluate(async () => {
        window.halt = true
        await window.kept
      })
    const there = new Set(
      await pages[0].evaluate(async () => {
        await window.keeper.sync('/w')
        return [...(await window.keeper.getChildren('/w')).children]
      }),
    )
    for (const [i, page] of pages.entries()) {
      const { done, told, session } = await page.evaluate(() => ({
        done: window.done,
        told: window.told,
        session: String(window.keeper.sessionId),
      }))
      expect(done.filter((name) => !there.has(name))).toEqual([])
      expect(told.filter((one) => /^(StorageFailed|WorkerFailed)/.test(one))).toEqual([])
      expect(session).toBe(sessions[i])
    }
  })
