import { expect, test } from 'vitest'
import { Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('a gateway that leads alone raises the format, and its earlier version then refuses the log', async () => {
  const time = new VirtualTime()
  const build = { lasting: true, format: 1 }
  const gateway = new Tab(time, 1, build)
  await during(time, gateway.replica.close())
  build.format = 2
  gateway.reopen()
  await time.advance(3000)
  expect(await gateway.replica.inspect()).toMatchObject({ role: 'leading', format: 2 })
  await during(time, gateway.replica.close())
  build.format = 1
  expect(() => gateway.reopen()).toThrow('The data needs a newer release')
})
