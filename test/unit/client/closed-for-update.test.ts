import { afterEach, beforeEach, expect, test } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { sessionIsOver } from '../../../src/client/retrying/retry.ts'
import { Election } from '../../../src/recipes/election.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Group } from '../../../src/recipes/membership.ts'
import { PlainQueue } from '../../../src/recipes/plain-queue.ts'
import { codeOf } from '../recipes/lossy.ts'
import { Tabs } from '../recipes/tabs.ts'

const OUTDATED = new KeeperError('UpdateNeeded', 'A newer version is running.')

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

async function drain(events: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of events);
}

test.each(['connected', 'suspended'])('the waits of a %s client reject when it closes for an update', async (state) => {
  const page = await tabs.openLasting()
  await tabs.until(new Locks(await tabs.open()).acquire('taken'))
  const hold = await tabs.until(new Locks(page).acquire('mine'))
  const waits = [
    new Locks(page).acquire('taken'),
    new PlainQueue(page, 'empty').take(),
    drain(new Election(page, 'nobody', 'me').observe()),
    drain(new Group(page, 'group').watch()),
    drain(await tabs.until(page.sessions.watch('/'))),
  ].map(codeOf)
  await tabs.pass(500)
  if (state === 'suspended') page.goOffline(60_000)
  await tabs.pass(100)
  expect(page.sessions.state).toBe(state)

  await tabs.until(page.sessions.close(OUTDATED))
  expect(page.sessions.state).toBe('closed')
  expect(hold.signal.aborted).toBe(true)
  const later = [page.sessions.calls.create('/a'), page.sessions.connected(), new Locks(page).acquire('free')]
  const codes = await tabs.until(Promise.all([...waits, ...later.map(codeOf)]))
  expect(codes).toEqual(codes.map(() => 'UpdateNeeded'))
})

test('a client that closes for an update as its session is lost does not report SessionExpired any more', async () => {
  const page = await tabs.openLasting()
  page.sessions.onState(({ state }) => (state === 'lost' ? void page.sessions.close(OUTDATED) : undefined))
  page.expire()
  await tabs.pass(2000)
  expect(page.sessions.state).toBe('closed')
  await expect(page.sessions.calls.exists('/')).rejects.toMatchObject({
    code: 'UpdateNeeded',
    message: expect.stringContaining(OUTDATED.message),
  })
})

test('UpdateNeeded means that the session is over only if it comes from the closed client', async () => {
  const { client } = await tabs.open()
  await tabs.until(client.close(OUTDATED))
  expect(await client.exists('/').catch(sessionIsOver)).toBe(true)
  expect(sessionIsOver(new KeeperError('UpdateNeeded', 'a chunk could not be downloaded'))).toBe(false)
})
