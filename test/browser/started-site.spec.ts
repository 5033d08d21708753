// Nothing that a visitor does with a second browser or with the server locks the first one out.
import sharp from 'sharp'
import type {} from '../../demo/handle.ts'
import { DEMO_SIGNAL } from '../../scripts/demo-backend.ts'
import { EXAMPLES } from '../../scripts/site/contents.ts'
import type { EnsembleId } from '../../src/base/ids.ts'
import { isWitness } from '../../src/base/witness-id.ts'
import type { Inspection } from '../../src/index.ts'
import { drawPages } from '../fixtures/scans.ts'
import { checkAppearance } from './appearance.ts'
import { linkFrom, press } from './converter.ts'
import { expect, type Page } from './fixtures.ts'
import { StartedSite, test } from './started-site.ts'

interface Application {
  readonly name: string
  readonly path: string
  /** Does the `count`th piece of work, and checks the earlier ones if they are kept. */
  work(page: Page, count: number): Promise<void>
  invite(page: Page, other: Page): Promise<void>
}

/** Returns undefined while the demo reloads. */
const stateOf = (page: Page) => page.evaluate(() => globalThis.tabkeeperDemo.state()).catch(() => undefined)

const demo: Application = {
  name: 'the demo',
  path: `/?samples=1&frames=0&auto=0&signal=${DEMO_SIGNAL}`,
  async work(page) {
    await expect(page.locator('#run')).toBeEnabled()
    await page.evaluate(() => globalThis.tabkeeperDemo.start())
    await expect(page.locator('#job-text')).toHaveText(/^(All|[1-9]\d* of) 64 tiles in/)
  },
  async invite(page, other) {
    await press(page, 'Invite another device')
    await expect(page.locator('#invite-dialog')).toBeVisible()
    await other.goto((await page.locator('#invite-link').inputValue()).replace('#', '&auto=0#'))
    for (const one of [page, other]) {
      const remote = one.locator('#members li', { hasText: 'other browser' }).last()
      await expect(remote).toContainText(/(Leader|Follower|Observer).*stored \d+:\d+/)
    }
  },
}

async function votesAtServer(page: Page): Promise<boolean> {
  // The tools do not show their voters, so this finds the keeper among the props of a component.
  const list = page.getByRole('list', { name: 'Devices' })
  const { ensembleId, voters, joint } = await list.evaluate((element): Promise<Inspection> => {
    let fiber = Object.entries(element).find(([key]) => key.startsWith('__reactFiber'))?.[1]
    while (!fiber.memoizedProps?.keeper) fiber = fiber.return
    return fiber.memoizedProps.keeper.inspect()
  })
  return !joint && voters.length > 0 && voters.every((voter) => isWitness(ensembleId as EnsembleId, voter))
}

const tool = (name: string, folder: string, picker: string, results: string): Application => ({
  name,
  path: `/examples/${folder}`,
  async work(page, count) {
    const [sheet] = await drawPages(page, 1, 1)
    const buffer = await sharp(sheet)
      .resize(600 + count)
      .toBuffer()
    await page.getByLabel(picker).setInputFiles({ name: `${count}.jpg`, mimeType: 'image/jpeg', buffer })
    await expect(page.getByRole('status')).toContainText(`${count} of ${count} `)
    // The OCR tool shows older documents only on request.
    const closed = page.getByRole('button', { name: 'Open', exact: true })
    for (let left = await closed.count(); left > 0; left--) await closed.first().click()
    await expect(page.locator(results)).toHaveCount(count)
  },
  async invite(page, other) {
    await other.goto(await linkFrom(page, 'Add a device', /#tabkeeper=/))
    await expect(other.locator(results).first()).toBeVisible()
    await expect.poll(() => votesAtServer(page)).toBe(true)
  },
})

const converter = tool('the photo converter', 'convert-photos', 'Choose photos', '#results img')
const ocr = tool('the OCR tool', 'ocr', 'Choose files', '.pages .text')

/** How the two pages end, in which order. */
const SCENES = [
  ['close own', 'close invited'],
  ['kill own', 'kill invited'],
  ['close invited', 'kill own'],
  ['kill invited', 'close own'],
] as const

for (const { application, scenes, title } of [
  { application: converter, scenes: SCENES.slice(0, 1), title: 'closes last' },
  ...[demo, converter, ocr].map((one) => ({ application: one, scenes: SCENES, title: 'ends in any order @slow' })),
])
  test(`${application.name} works after a restart of the server, if an invited browser ${title}`, async ({
    site,
    openPage,
    browsers,
    crash,
  }) => {
    const open = async (): Promise<Page> => {
      const page = await openPage(site.origin + application.path)
      // The tools load only the results that are on the screen.
      await page.setViewportSize({ width: 1280, height: 2000 })
      return page
    }
    let own = await open()
    await application.work(own, 1)
    for (const [index, scene] of scenes.entries())
      await test.step(scene.join(', '), async () => {
        const [invited] = (await browsers(1)) as [Page]
        await application.invite(own, invited)
        for (const step of scene) {
          const page = step.endsWith('own') ? own : invited
          await (step.startsWith('kill') ? crash(page) : page.goto('about:blank'))
          await page.close()
        }
        await site.kill()
        await site.start()
        own = await open()
        await application.work(own, index + 2)
      })
  })

test('all tabs of the demo start again when a private window has left with the vote @slow', async ({
  site,
  openPage,
  browsers,
}) => {
  const [invited] = (await browsers(1)) as [Page]
  const first = await openPage(site.origin + demo.path)
  await demo.invite(first, invited)
  await first.close()
  await expect(invited.locator('#members li', { hasText: 'this page' })).toContainText('Leader')
  await invited.close()
  const tabs = [await openPage(site.origin + demo.path), await openPage(site.origin + demo.path)]
  for (const tab of tabs) {
    await expect(tab.locator('#restarted')).toContainText('the demo has started again')
    await expect.poll(() => stateOf(tab)).toMatchObject({ members: 2 })
  }
})

test('a link whose inviter is gone leads to a demo of its own, which says so @slow', async ({ site, browsers }) => {
  const [first, invited] = (await browsers(2)) as [Page, Page]
  await first.goto(site.origin + demo.path)
  await press(first, 'Invite another device')
  await expect(first.locator('#invite-dialog')).toBeVisible()
  const link = await first.locator('#invite-link').inputValue()
  await first.close()
  await invited.goto(link)
  await expect(invited.locator('#restarted')).toContainText('could not be reached')
  await expect(invited.locator('#state')).toHaveText('connected')
})

test('a tool removes other devices, and continues with its own data when the store is lost @slow', async ({
  site,
  openPage,
  browsers,
}) => {
  const [phone] = (await browsers(1)) as [Page]
  const laptop = await openPage(site.origin + converter.path)
  for (const page of [laptop, phone]) page.on('dialog', (dialog) => void dialog.accept())
  await converter.work(laptop, 1)
  await converter.invite(laptop, phone)
  await press(laptop, 'Remove other devices')
  await expect(phone.getByText('This device was removed')).toBeVisible()
  await phone.goto('about:blank')
  await expect(laptop.locator('#link')).toHaveCount(0)
  await converter.work(laptop, 2)
  await converter.invite(laptop, phone)
  for (const page of [laptop, phone]) await page.goto('about:blank')

  await site.destroy()
  await site.start()
  await laptop.goto(site.origin + converter.path)
  await press(laptop, 'Continue with this device’s data')
  await expect(laptop.locator('#results img')).toHaveCount(2)
  await converter.work(laptop, 3)
  await laptop.reload()
  await converter.invite(laptop, phone)
  await expect(phone.getByRole('status')).toContainText('3 of 3')
})

test('a second server runs beside the first, with its own store @slow', async ({ site, openPage }) => {
  const second = new StartedSite()
  await second.start(site.port)
  try {
    const page = await openPage(second.origin + converter.path)
    page.on('dialog', (dialog) => void dialog.accept())
    await linkFrom(page, 'Add a device', /#tabkeeper=/)
    // Only a signaling server whose store is open can change a secret.
    await press(page, 'Remove other devices')
    await expect(page.locator('#link')).toHaveCount(0)
    await converter.work(page, 1)
    await page.close()
  } finally {
    await second.destroy()
  }
})

test('the index describes every example, and addresses need no final slash', async ({ site, openPage }, info) => {
  const page = await openPage(`${site.origin}/examples?a=1#b`)
  await expect(page).toHaveURL(`${site.origin}/examples/?a=1#b`)
  for (const name of EXAMPLES) {
    const card = page.locator(`li:has([href="./${name}/"])`)
    await expect(card.locator('p')).toHaveText(/\w\.$/)
    await expect(card.getByText('Source of')).toHaveAttribute('href', `../manual/examples/${name}/index.html`)
  }
  expect((await fetch(`${site.origin}/examples/missing`)).status).toBe(404)
  await checkAppearance(page, info)
})
