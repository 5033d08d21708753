import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { test } from './servers.ts'

const [job = ''] = blocksOf('test/browser/readme.spec.ts', 'README.md', 2)
const [twoLines = ''] = blocksOf('test/browser/readme-device.spec.ts', 'README.md', 1)

test("the README's two lines add a device, which shares the job", { tag: ['@story', '@gate'] }, async ({
  browsers,
  servers,
}) => {
  const opens = twoLines.replace('wss://signal.example.org', await servers.signal())
  const program = `${job.replace(/^const keeper = .*\n/m, opens).replace('2000', '20')}window.keeper = keeper`
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  const [link = '', ...printed] = await run(laptop, program)
  expect(printed.at(-1)).toBe('1,4,9,16,25,36,49,64')

  await phone.evaluate((hash) => location.replace(hash), new URL(link).hash)
  expect((await run(phone, program)).slice(1)).toEqual(['1,4,9,16,25,36,49,64'])
  const [onLaptop, onPhone] = await Promise.all(
    [laptop, phone].map((page) => page.evaluate(() => window.keeper.ensemble)),
  )
  expect(onPhone).toBe(onLaptop)
  expect(await phone.evaluate(async () => (await window.keeper.queue('squares').jobs()).length)).toBe(1)
})
