import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

test('the debug switch logs roles, links, leases and ignored rejections, in page and worker', async ({ tabs }) => {
  const [loud, quiet] = (await tabs(2)) as [Page, Page]
  const [logged, unasked] = [loud, quiet].map((page) => {
    const lines: string[] = []
    page.on('console', (message) => message.type() === 'debug' && lines.push(message.text()))
    return lines
  })
  await open(loud, 'logged')
  await quiet.evaluate(() => localStorage.removeItem('TABKEEPER_DEBUG'))
  await open(quiet, 'logged')
  await loud.evaluate(async () => {
    const queue = window.keeper.queue('q')
    await queue.worker({ one: () => 1 })
    await (await queue.add('one', null, { id: 'first' })).result()
    await window.keeper.close()
    await window.keeper.inspect().catch(() => undefined)
  })
  for (const line of [
    /^tabkeeper:worker role: \d+ is leading/,
    /^tabkeeper:worker link: .* opened/,
    /^tabkeeper:page session: connected/,
    /^tabkeeper:page lease: .*first/,
    /^tabkeeper:page swallowed: KeeperError: .* at .*\.js:\d+/,
  ])
    await expect.poll(() => logged).toContainEqual(expect.stringMatching(line))
  expect(unasked).toEqual([])
})
