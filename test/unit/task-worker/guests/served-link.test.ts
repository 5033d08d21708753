import { expect, onTestFinished, test } from 'vitest'
import { createLink, linkPath, revokeLink } from '../../../../src/task-model/guest-links.ts'
import { ServedLink } from '../../../../src/task-worker/guests/served-link.ts'
import { FileQueueTabs } from '../../tasks/file-queue-tabs.ts'

/** Opens a page that serves a link and has checked it once. */
async function stage() {
  const tabs = new FileQueueTabs(3)
  onTestFinished(() => tabs.close())
  const owner = await tabs.browser.tab()
  const page = await tabs.browser.tab()
  const link = await tabs.until(createLink(owner, { queue: 'q', tasks: ['run'] }, 'e'))
  const served = new ServedLink(page, link, linkPath('q', link.id), () => undefined)
  expect(await tabs.until(served.isValid())).toBe(true)
  return { tabs, page, served, revoke: () => tabs.until(revokeLink(owner.client, link.id)) }
}

test('the check of a link does not wait for earlier writes of the page', async () => {
  const { tabs, page, served } = await stage()
  page.deafen(500)
  const writing = page.client.setData('/', 'x')
  expect(await tabs.until(Promise.race([writing, served.isValid()]))).toBe(true)
  await tabs.until(writing)
})

test('a page that has read anything after a revocation knows of it', async () => {
  const { tabs, page, served, revoke } = await stage()
  page.deafen(500)
  await revoke()
  expect(await tabs.until(page.client.getData('/').then(() => served.isValid()))).toBe(false)
})

test('a page without a connection does not rely on its watch', async () => {
  const { tabs, page, served, revoke } = await stage()
  const suspended = new Promise<void>((resolve) =>
    page.client.onState(({ state }) => {
      if (state !== 'suspended') return
      page.deafen(500)
      resolve()
    }),
  )
  page.cut()
  await tabs.until(suspended)
  await revoke()
  expect(page.client.state).toBe('suspended')
  expect(await tabs.until(served.isValid())).toBe(false)
})
