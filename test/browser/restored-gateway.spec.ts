import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { KeeperOpenOptions, OwnCopy } from '../../src/index.ts'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, open } from './in-page.ts'

declare global {
  interface Window {
    copies: OwnCopy[]
  }
}

const HERE = { host: '127.0.0.1', port: 0 }
const SECRET = 'open sesame'

/** A gateway with the only vote, whose folder can be copied and put back. */
async function restorable() {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-restored-'))
  const [data, backup] = [join(folder, 'data'), join(folder, 'backup')]
  const signal = await SignalServer.start({ listen: HERE, founding: { youth: 0 } })
  const url = `ws://127.0.0.1:${signal.address.port}`
  const notices: string[] = []
  const start = () =>
    Gateway.start({
      listen: HERE,
      data,
      ensemble: { name: 'shared', secret: SECRET, signal: [url], create: 'always' },
      notice: (message) => notices.push(message),
    })
  let gateway = await start()
  return {
    notices,
    options: { signaling: [url], secret: SECRET },
    async backUp() {
      await gateway.close()
      cpSync(data, backup, { recursive: true })
      gateway = await start()
    },
    async restore() {
      await gateway.close()
      // Lives of one gateway are told apart by the second in which they begin. Only a test restores
      // a backup sooner than that.
      await new Promise((resolve) => setTimeout(resolve, 1100))
      rmSync(data, { recursive: true })
      cpSync(backup, data, { recursive: true })
      gateway = await start()
    },
    /** The pages go first, because they complain when their signaling server is gone. */
    async end(...pages: readonly Page[]) {
      for (const context of new Set(pages.map((page) => page.context())))
        await Promise.all(context.pages().map((page) => page.close()))
      await gateway.close()
      await signal.close()
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

const write = (page: Page, path: string) => page.evaluate((at) => window.keeper.create(at).then(() => undefined), path)

/** A new page in the same browser, after the one before was closed. */
async function comeBack(page: Page): Promise<Page> {
  const again = await page.context().newPage()
  await again.goto('/test/browser/pages/blank.html')
  await again.waitForFunction(() => 'tabkeeper' in window)
  return again
}

/** Opens a keeper, and keeps the copies that were set aside and are offered to the page. */
const openWithCopies = (page: Page, options: Pick<KeeperOpenOptions, 'signaling' | 'secret'>) =>
  page.evaluate(async (given) => {
    window.notices ??= []
    window.copies = []
    window.keeper = await window.tabkeeper.Keeper.open({
      ensemble: 'shared',
      ...given,
      onNotice: ({ code, message }) => window.notices.push(`${code}: ${message}`),
      onCopy: (copy) => {
        if (copy.setAside !== undefined) window.copies.push(copy)
      },
    })
  }, options)

const notices = (page: Page) => page.evaluate(() => window.notices.join('\n'))

test('a gateway is restored, one browser writes, and the other one, which had seen more, joins without mixing', async ({
  browsers,
}) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  const gateway = await restorable()
  try {
    await open(ann, 'shared', gateway.options)
    await write(ann, '/before')
    await gateway.backUp()
    await expect.poll(() => write(ann, '/of-ann').then(() => 'written', String)).toBe('written')
    await ann.close()

    await gateway.restore()
    await open(bob, 'shared', gateway.options)
    await write(bob, '/of-bob')
    expect((await childrenOf(bob, '/')).filter((name) => /^of|^before/.test(name)).sort()).toEqual(['before', 'of-bob'])
    await bob.close()

    const annAgain = await comeBack(ann)
    await openWithCopies(annAgain, gateway.options)
    const seen = async (page: Page) => (await childrenOf(page, '/')).filter((name) => /^of|^before/.test(name)).sort()
    expect(await seen(annAgain)).toEqual(['before', 'of-bob'])
    expect(await notices(annAgain)).toContain('SetAside')
    expect(await annAgain.evaluate(() => window.keeper.notices.map(({ code }) => code))).toContain('SetAside')
    // Her own data can be read from the copy, also by her next page, until she lets go of it.
    const ofCopies = () => annAgain.evaluate(() => Promise.all(window.copies.map((copy) => copy.getChildren('/'))))
    const inCopies = async () =>
      (await ofCopies()).map(({ children }) => children.filter((name) => /^of|^before/.test(name)))
    await expect.poll(inCopies).toEqual([['before', 'of-ann']])
    await annAgain.evaluate(() => window.keeper.close())
    await openWithCopies(annAgain, gateway.options)
    await expect.poll(inCopies).toEqual([['before', 'of-ann']])
    await annAgain.evaluate(() => window.copies[0]?.setAside?.remove())
    const stored = await annAgain.evaluate(
      async () => (await indexedDB.databases()).filter(({ name }) => name?.endsWith('/aside')).length,
    )
    expect(stored).toBe(0)

    const bobAgain = await comeBack(bob)
    await open(bobAgain, 'shared', gateway.options)
    await write(annAgain, '/of-both')
    expect(await seen(bobAgain)).toEqual(['before', 'of-bob', 'of-both'])
    expect(await notices(bobAgain)).not.toContain('SetAside')
  } catch (error) {
    console.log(gateway.notices.join('\n'))
    throw error
  } finally {
    await gateway.end(ann, bob)
  }
})

test('a restored gateway recovers its lost data from the page that stayed open', async ({ browsers }) => {
  const [ann] = (await browsers(1)) as [Page]
  const gateway = await restorable()
  try {
    await open(ann, 'shared', gateway.options)
    await write(ann, '/before')
    await gateway.backUp()
    await expect.poll(() => write(ann, '/after').then(() => 'written', String)).toBe('written')
    await gateway.restore()
    await expect.poll(() => write(ann, '/later').then(() => 'written', String)).toBe('written')
    expect(await childrenOf(ann, '/')).toEqual(expect.arrayContaining(['before', 'after', 'later']))
    expect(await notices(ann)).not.toContain('SetAside')
    expect(gateway.notices.join('\n')).toContain('WentBackwards')
  } catch (error) {
    console.log(gateway.notices.join('\n'))
    throw error
  } finally {
    await gateway.end(ann)
  }
})
