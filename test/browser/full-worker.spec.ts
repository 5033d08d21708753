import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { SECRET } from './secret.ts'
import { test } from './servers.ts'
import { usageOf } from './site-usage.ts'

// With 2.5 MB free, a replica refuses every write that adds data.
test('a device whose disk fills during a task returns it, and works again when it has room', { tag: '@gate' }, async ({
  browsers,
  servers,
}) => {
  const signaling = [await servers.signal()]
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  for (const page of [laptop, phone]) await open(page, 'full-worker', { signaling, secret: SECRET })
  const devtools = await phone.context().newCDPSession(phone)
  const { origin } = new URL(phone.url())
  const writeOnPhone = (): Promise<string> =>
    phone.evaluate(() =>
      window.keeper
        .create('/n', new Uint8Array(140_000), { mode: 'persistentSequential' })
        .then(() => 'written', String),
    )
  await phone.exposeFunction('fillDisk', async () => {
    const usage = await usageOf(phone)
    await devtools.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: usage + 2_500_000 })
    await expect.poll(writeOnPhone, { intervals: [5000] }).toContain('QuotaExceeded')
  })
  await phone.evaluate(async () => {
    const work = async (): Promise<string> => {
      await Reflect.get(window, 'fillDisk')()
      return 'x'.repeat(5000)
    }
    await window.keeper.queue('q').worker({ work, later: () => 'phone' })
  })
  await laptop.evaluate(
    async () => void (await window.keeper.queue('q').add('work', 1, { id: 't', retry: { max: 0 } })),
  )
  const report = () => laptop.evaluate(() => window.keeper.queue('q').handle('work', 't').report())
  await expect.poll(async () => (await report()).failure?.message ?? '').toContain('had no room')

  const result = await laptop.evaluate(async () => {
    await window.keeper.queue('q').worker({ work: () => 'laptop' })
    return window.keeper.queue('q').handle('work', 't').result()
  })
  expect(result).toBe('laptop')
  expect(await report()).toMatchObject({ fails: 0, crashes: 0 })
  await devtools.send('Storage.overrideQuotaForOrigin', { origin })
  expect(await laptop.evaluate(async () => (await window.keeper.queue('q').add('later', 1)).result())).toBe('phone')
})
