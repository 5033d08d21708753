import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'

const [example = ''] = blocksOf('test/browser/signaling-guide.spec.ts', 'docs/guides/devices.md', 1)
const [withTokens = ''] = blocksOf('test/browser/signaling-guide.spec.ts', 'docs/reference/hosting.md', 1)

const noteOf = (page: Page): Promise<string | null> =>
  page.evaluate(async () => {
    const node = await window.keeper.getData('/note').catch(() => null)
    return node && new TextDecoder().decode(node.data ?? undefined)
  })

async function reopen(page: Page, program: string): Promise<void> {
  await page.reload()
  await page.waitForFunction(() => window.tabkeeper !== undefined)
  await run(page, program)
}

test('the example of docs/guides/devices.md opens in one browser, and joins by its link in another', async ({
  browsers,
  complaints,
}) => {
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
  const program = `${example.replace('wss://signal.example.org', `ws://127.0.0.1:${server.address.port}/`)}
    window.keeper = keeper`
  const [a, b] = (await browsers(2)) as [Page, Page]
  const [link = ''] = await run(a, program)
  expect(new URL(link).hash).toMatch(/^#tabkeeper=tk1-/)
  await a.evaluate(() => window.keeper.create('/note', 'from one browser').then(() => undefined))

  await b.evaluate((hash) => location.replace(hash), new URL(link).hash.replace('=', '%3D'))
  await run(b, program)
  expect(await noteOf(b)).toBe('from one browser')
  expect(new URL(b.url()).hash).toBe('')

  // The group is remembered without the link, until the user signs out.
  await reopen(b, program)
  expect(await noteOf(b)).toBe('from one browser')
  await b.evaluate(() => window.tabkeeper.Keeper.forget({ ensemble: window.keeper.ensemble, force: true }))
  expect(await b.evaluate(() => JSON.stringify(localStorage))).not.toContain('tk1-')
  await reopen(b, program)
  expect(await noteOf(b)).toBeNull()

  // A link that is pasted into the open tab replaces the group only if the application agrees.
  const paste = () => b.evaluate((hash) => location.replace(hash), new URL(link).hash)
  b.once('dialog', (dialog) => dialog.dismiss())
  await paste()
  await expect.poll(() => new URL(b.url()).hash).toBe('')
  await reopen(b, program)
  expect(await noteOf(b)).toBeNull()
  b.once('dialog', (dialog) => dialog.accept())
  await Promise.all([b.waitForEvent('load'), paste()])
  await b.waitForFunction(() => window.tabkeeper !== undefined)
  await run(b, program)
  expect(await noteOf(b)).toBe('from one browser')
  for (const page of [a, b]) await page.close()
  await server.close()
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})

test('the page of docs/reference/hosting.md uses a fresh token for each connection, and keeps it out of invitations', async ({
  browsers,
}) => {
  const keep = mkdtempSync(join(tmpdir(), 'tabkeeper-tokens-'))
  const used = new Set<string>()
  const server = await SignalServer.start({
    ...{ listen: { host: '127.0.0.1', port: 0 }, keep, firstStart: true },
    authorize: ({ url = '' }) => used.size < used.add(url).size,
  })
  const address = `ws://127.0.0.1:${server.address.port}`
  const freshToken = 'const freshToken = async () => crypto.randomUUID()'
  const program = `${freshToken}\n${withTokens.replace('wss://signal.example.org', address)}\nwindow.keeper = keeper`
  const [a, b] = (await browsers(2)) as [Page, Page]
  await run(a, `import { Keeper } from 'tabkeeper'\n${program}`)
  await a.evaluate(() => window.keeper.create('/note', 'from one browser').then(() => undefined))
  const invitation = await a.evaluate(() => window.keeper.invitation())
  expect(Buffer.from(invitation.slice(4), 'base64url').toString()).not.toContain('token')
  await expect.poll(() => server.health.kept.ensembles).toBe(1)
  await b.evaluate(
    async ([text, url]) => {
      const signaling = () => [`${url}/?token=${crypto.randomUUID()}`]
      window.keeper = await window.tabkeeper.Keeper.join(text, { signaling })
    },
    [invitation, address] as const,
  )
  expect([await noteOf(b), server.health.refused]).toEqual(['from one browser', 0])
  for (const page of [a, b]) await page.close()
  await server.close()
  rmSync(keep, { recursive: true })
})
