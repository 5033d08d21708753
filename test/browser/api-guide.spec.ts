import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { blocksOf } from '../fixtures/documents.ts'
import { start } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'

const BAN_SECONDS = 3
const CORS = {
  'access-control-allow-origin': '*',
  'access-control-allow-headers': '*',
  'access-control-expose-headers': 'retry-after',
}

/** Replies that a spreadsheet would split, run or convert, each with its cell in the saved file. */
const AWKWARD: Readonly<Record<string, readonly [reply: string, cell: string]>> = {
  'row 10': ['a\tb\r\n"Grüße"', `"'a\tb\r\n""Grüße"""`],
  'row 11': ['=SUM(A1:A9)', `"'=SUM(A1:A9)"`],
  'row 12': ['- a list', `"'- a list"`],
  'row 13': ['007', `"'007"`],
  'row 14': ['March 1', `"'March 1"`],
  'row 15': ['1e5', `"'1e5"`],
  'row 16': ['true', `"'true"`],
}

/**
 * Starts an API that bans its client at the fifth request, refuses row 2, and fails once for row 3.
 */
async function serveApi() {
  const requests: { readonly row: string; readonly key: unknown; readonly at: number; readonly status: number }[] = []
  let bannedUntil = 0
  const statusFor = (row: string, at: number): number => {
    if (requests.length === 4) bannedUntil = at + 1000 * BAN_SECONDS
    if (at < bannedUntil) return 429
    if (row === 'row 2') return 400
    return row === 'row 3' && !requests.some(({ status }) => status === 503) ? 503 : 200
  }
  const server = createServer(async (request, response) => {
    if (request.method === 'OPTIONS') return response.writeHead(204, CORS).end()
    const row = await text(request)
    const at = performance.now()
    const status = statusFor(row, at)
    requests.push({ row, key: request.headers['idempotency-key'], at, status })
    return response
      .writeHead(status, { ...CORS, 'retry-after': String(BAN_SECONDS) })
      .end(AWKWARD[row]?.[0] ?? row.toUpperCase())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    requests,
    rowsWith: (status: number) => requests.flatMap((one) => (one.status === status ? one.row : [])),
    [Symbol.dispose]: () => void server.close().closeAllConnections(),
  }
}

async function saved(page: Page): Promise<string> {
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByText('Save').click()])
  return readFileSync(await download.path(), 'utf8')
}

const fileOf = (rows: readonly string[]): string =>
  rows
    .map((row) => Number(row.slice(4)))
    .sort((a, b) => a - b)
    .reduce((file, n) => `${file}${n}\t${AWKWARD[`row ${n}`]?.[1] ?? `"'ROW ${n}"`}\n`, '\ufeff')

test('the program of the API guide obeys its rate and a 429, stops, saves, and pays for each row once', async ({
  tabs,
  complaints,
}) => {
  using api = await serveApi()
  const [guide = ''] = blocksOf('test/browser/api-guide.spec.ts', 'docs/guides/api.md', 1)
  const program = guide.replace('/api/translate', api.url)
  const [page] = (await tabs(1)) as [Page]
  const status = page.getByRole('status')
  const began = performance.now()
  await start(page, program)
  await expect.poll(() => api.rowsWith(200).length, { timeout: 30_000, intervals: [50] }).toBeGreaterThan(5)
  await page.getByText('Stop', { exact: true }).click()
  await expect(status).toContainText('stopped')
  const reason = () =>
    page.evaluate(async () => {
      const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'guide' })
      return (await (await keeper.queue('rows').job('rows.csv'))?.report())?.reason
    })
  await expect.poll(reason).toBe('paused: resume() continues the job')
  const paid = api.rowsWith(200)
  const sent = api.requests.length
  expect(await saved(page)).toEqual(fileOf(paid))

  await page.reload()
  await page.waitForFunction(() => window.tabkeeper !== undefined)
  await start(page, program)
  await expect(status).toHaveText(`${paid.length} of 60 done, stopped`)
  await page.waitForTimeout(1500)
  expect(api.requests).toHaveLength(sent)
  await page.getByText('Continue').click()
  await page.evaluate(() => window.programEnded)

  const rows = Array.from({ length: 60 }, (_, n) => `row ${n}`).filter((row) => row !== 'row 2')
  expect(await page.evaluate(() => window.printed)).toEqual(['2 the API refused the row: 400'])
  expect(await saved(page)).toEqual(fileOf(rows))
  expect(api.rowsWith(200).toSorted()).toEqual(rows.toSorted())
  expect(new Set(api.requests.map(({ row, key }) => `${row} ${key}`)).size).toBe(60)
  // Each of the four slots may send a row before it learns of the ban, and another may be assigned.
  expect(api.rowsWith(429).length).toBeGreaterThan(0)
  expect(api.rowsWith(429).length).toBeLessThanOrEqual(8)
  expect(api.requests.filter(({ at }, nth) => at - began < 1000 * Math.floor(nth / 10))).toEqual([])

  // If rows are missing, Save asks first. The first click is refused, and saves nothing.
  await page.evaluate(async () => {
    const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'guide' })
    await (await keeper.queue('rows').job('rows.csv'))?.delete()
  })
  let downloads = 0
  page.on('download', () => downloads++)
  const refused = page.waitForEvent('dialog').then((dialog) => dialog.dismiss().then(() => dialog.message()))
  await page.getByText('Save').click()
  expect(await refused).toMatch(/rows\.csv.*Save the other rows\?$/)
  page.once('dialog', (dialog) => void dialog.accept())
  expect(await saved(page)).toEqual(fileOf([]))
  expect(downloads).toBe(1)
  // The browser logs each response with an error status.
  expect(complaints.splice(0).filter((line) => !line.includes(api.url))).toEqual([])
})
