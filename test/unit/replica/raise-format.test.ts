import { expect, test } from 'vitest'
import { link, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('a gateway adds no record to a log of format 1 until a page joins it', async () => {
  const time = new VirtualTime()
  const build = { lasting: true, format: 1 }
  const gateway = new Tab(time, 1, build)
  await during(time, gateway.replica.close())
  build.format = 2
  gateway.reopen()
  await time.advance(3000)
  expect(await gateway.replica.inspect()).toMatchObject({ role: 'leading', format: 1 })
  await link(gateway, new Tab(time, 2))
  await time.advance(3000)
  expect((await gateway.replica.inspect()).format).toBe(2)
})
