import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { Browser } from '../engines/browser.ts'
import type { Site } from './site.ts'
import { until, Visitor } from './visitor.ts'

const MIB = 1024 * 1024
const SIZE = 3.5 * MIB
const TRIP = 'Trip report'
const EMPTY = /Nothing is waiting/

export async function story(browser: Browser, site: Site): Promise<void> {
  const open = async (): Promise<Visitor> => {
    const tab = await browser.tab()
    await tab.goto(site.url)
    return new Visitor(tab)
  }
  const answered = (status: number) => site.requests.filter((one) => one.status === status)
  const texts = async (user: string, doc: string) =>
    (await site.received(user)).filter((one) => one.doc === doc).map(({ text }) => text)
  const arrival = (doc: string, text: string, user = 'Work') =>
    until(async () => (await texts(user, doc)).includes(text))
  const a = await open()
  const go = (state: 'Online' | 'Offline'): Promise<void> => {
    site.setOnline(state === 'Online')
    return a.sees(new RegExp(state), 'header')
  }
  const cause = (fault: string, effect: RegExp) => a.click(fault).then(() => a.sees(effect, 'main'))
  await a.click('Work')
  await a.save(TRIP, 'first')
  await arrival(TRIP, 'first')
  await a.sees(EMPTY)

  // Two tabs add changes offline, and list them in order, also after a reload.
  await go('Offline')
  await a.save(TRIP, '<b>offline</b>')
  await a.attach(TRIP, 'video.mp4', SIZE)
  await a.save(TRIP, 'publish')
  await a.tab.reload()
  const b = await open()
  await b.save('Budget', 'other tab')
  for (const one of [a, b]) await one.sees(/<b>offline<\/b>.*for the network.*video.mp4.*Behind.*publish.*other tab/)

  // The upload is interrupted by the network, and then by reloads. It holds only its document.
  site.stallsAt = MIB
  await go('Online')
  await arrival('Budget', 'other tab')
  await until(() => site.stalled > 0)
  await cause('Expire the token', /gets a 401/)
  await go('Offline')
  await a.sees(/video.mp4.*for the network.*publish/)
  site.stallsAt = 2 * MIB
  site.stalled = 0
  await go('Online')
  await until(() => site.stalled > 0)
  assert.equal(answered(401)[0]?.method, 'HEAD')
  // The stall outlasts both reloads. Otherwise the second tab could take over the upload, and its
  // reload would cut a chunk at an arbitrary offset.
  for (const one of [a, b]) await one.tab.reload()
  site.endStall()
  await arrival(TRIP, 'publish')
  const chunks = answered(204).filter(({ method }) => method === 'PATCH')
  assert.deepEqual(
    chunks.map(({ offset }) => offset / MIB),
    [0, 1, 2, 3],
  )
  const stored = readFileSync(join(site.uploads, basename(chunks[0]?.path ?? '')))
  assert.ok(stored.equals(new Uint8Array(SIZE).map((_, i) => i % 251)), 'the file is intact')

  // One 429 holds the other documents too, in both tabs.
  await b.sees(EMPTY)
  await cause('Limit the rate', /gets a 429/)
  await a.save(TRIP, 'limited')
  await a.sees(/asked for a pause/)
  await b.save('Budget', 'held')
  await arrival('Budget', 'held')
  await arrival(TRIP, 'limited')
  assert.equal(answered(429).length, 1)

  // After a lost reply, the change is repeated with its key.
  site.losesReplies = true
  await a.save(TRIP, 'repeated')
  await arrival(TRIP, 'repeated')
  const key = (await site.received('Work')).at(-1)?.key
  await until(() => site.requests.filter((one) => one.key === key).length > 1)
  site.losesReplies = false

  // A refused change holds its document until the user decides.
  for (const decision of ['Retry', 'Discard']) {
    await b.sees(EMPTY)
    await fetch(`${site.url}/api/outbox/fault?status=409`, { method: 'POST' })
    await a.save(TRIP, `to ${decision}`)
    await a.save(TRIP, `after ${decision}`)
    await b.sees(/The document is locked.*Behind a change that was not sent/)
    await b.click(decision)
    await arrival(TRIP, `after ${decision}`)
  }

  // Another account neither sees nor sends the changes of the first.
  await go('Offline')
  await a.save(TRIP, 'kept')
  await a.click('Switch account')
  await b.click('Personal')
  for (const one of [a, b]) await one.sees(/Personal account.*Nothing is waiting/, 'main')
  await go('Online')
  await b.save(TRIP, 'personal')
  await arrival(TRIP, 'personal', 'Personal')
  assert.ok(!(await texts('Work', TRIP)).includes('kept'))

  // Signing out deletes the unsent changes, in all tabs.
  await go('Offline')
  await b.save(TRIP, 'deleted')
  await a.sees(/deleted/)
  await a.tab.run('void (window.confirm = () => (window.wasAsked = true))')
  await a.click('Sign out')
  await b.sees(/Choose an account/, 'main')
  assert.equal(await a.tab.run('window.wasAsked'), true)
  await go('Online')
  await b.click('Personal')
  await a.save(TRIP, 'back')
  await arrival(TRIP, 'back', 'Personal')
  await b.tab.close()
  await a.click('Switch account')
  await a.click('Work')
  await arrival(TRIP, 'kept')
  await a.sees(EMPTY)

  const trip =
    'first, <b>offline</b>, video.mp4, publish, limited, repeated, to Retry, after Retry, after Discard, kept'
  assert.equal((await texts('Work', TRIP)).join(', '), trip)
  assert.deepEqual(await texts('Work', 'Budget'), ['other tab', 'held'])
  assert.deepEqual(await texts('Personal', TRIP), ['personal', 'back'])
}
