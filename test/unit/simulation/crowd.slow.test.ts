import { expect, test } from 'vitest'
import { cases } from '../../fixtures/fast-check.ts'
import { Crowd } from '../../simulation/crowd.ts'

const PAGES = 20

test('half of a class closes its pages within a second, voters too: the others are served', async () => {
  for (let seed = 1; seed <= cases({ ci: 3, nightly: 10 }); seed++) {
    const crowd = new Crowd(undefined, seed)
    const { world } = crowd
    crowd.join()
    await crowd.until(() => crowd.leader !== undefined)
    for (let i = 1; i < PAGES; i++) world.after((1000 * i) / PAGES, null, () => crowd.join())
    await world.run(world.now + 20_000)
    const random = world.random('gone')
    const order = [...crowd.members.values()].map((member) => ({ member, draw: random.uint() }))
    order.sort((a, b) => a.draw - b.draw)
    for (const [i, { member }] of order.slice(0, PAGES / 2).entries()) world.after(100 * i, null, () => member.close())
    await world.run(world.now + 3000)
    const served = [...crowd.members.values()].filter(({ serves }) => serves)
    expect([seed, served.length]).toEqual([seed, PAGES / 2])
  }
})
