import { expect, it } from 'vitest'
import { type Tab, World } from './world.ts'

const VOTERS = 5
const PAGES = 30

/**
 * Each frame keeps the machine busy for a millisecond. If late answers caused more questions than
 * there are answers, the pages would never be done.
 */
it('thirty pages that open a channel concurrently on a busy machine soon discover each other', async () => {
  const world = new World()
  const tabs = world.tabs(PAGES)
  const voters = tabs.slice(0, VOTERS)
  world.mesh(voters)
  tabs.slice(VOTERS).forEach((tab, at) => {
    for (const voter of [at, at + 1]) world.link(voters[voter % VOTERS] as Tab, tab)
  })
  world.frameCost = 1
  const channels = tabs.map(({ page }) => page.channel<unknown, number>())
  for (const [at, channel] of channels.entries()) channel.share(at)
  await world.time.advance(20_000)
  for (const { others } of channels) expect(others).toHaveLength(PAGES - 1)
  expect(world.backlog()).toBeLessThan(500)
})
