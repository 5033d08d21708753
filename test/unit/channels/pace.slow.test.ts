import { describe, expect, it, vi } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { ChannelRelay } from '../../../src/replica/channels/relay.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { messages, Page, Tab, World } from './world.ts'

const CURSORS = 5

/** Five pages whose cursors move, and one that looks at them. All members are linked. */
function cursors() {
  const world = new World()
  const [viewer, ...others] = world.tabs(CURSORS + 1) as [Tab, ...Tab[]]
  world.mesh([viewer, ...others])
  const here = viewer.page.channel<unknown, number>()
  const moving = others.map(({ page }) => page.channel<unknown, number>())
  const changes = { times: 0 }
  here.addEventListener('change', () => {
    changes.times += 1
  })
  /** Each page shares a value every 10 ms, and no two do it at the same time. */
  const move = async (values: number): Promise<void> => {
    changes.times = 0
    for (let value = 1; value <= values; value++)
      for (const one of moving) {
        one.share(value)
        await world.time.advance(2)
      }
  }
  return { world, viewer, here, moving, changes, move }
}

const shown = (others: readonly { readonly data: number }[]) => others.map(({ data }) => data)

describe('shared values of several pages', () => {
  it('arrive together, so five cursors wake a page as often as one', async () => {
    const { world, here, changes, move } = cursors()
    await world.time.advance(500)
    await move(100)
    expect(changes.times).toBeGreaterThan(20)
    expect(changes.times).toBeLessThanOrEqual(36)
    await world.time.advance(100)
    expect(shown(here.others)).toEqual(Array(CURSORS).fill(100))
  })

  it('reach a hidden page once a second, and immediately when it is visible again', async () => {
    const { world, viewer, here, changes, move } = cursors()
    await world.time.advance(500)
    viewer.page.view(true)
    await move(100)
    expect(changes.times).toBeGreaterThan(0)
    expect(changes.times).toBeLessThanOrEqual(2)
    viewer.page.view(false)
    await world.time.advance(100)
    expect(shown(here.others)).toEqual(Array(CURSORS).fill(100))
  })

  it('wake a member just as rarely if it has one link and a hidden page', async () => {
    const { world, viewer, moving, move } = cursors()
    const leaf = new Tab(world, 99)
    world.link(viewer, leaf)
    const there = leaf.page.channel<unknown, number>()
    leaf.page.view(true)
    await world.time.advance(2000)
    const sent = vi.spyOn(viewer.links.get(leaf)?.ends[0] as ByteChannel, 'send')
    await move(100)
    // Each of the two replicas also says something each second.
    expect(sent.mock.calls.length).toBeLessThan(8)
    await world.time.advance(2100)
    expect(shown(there.others).filter((value) => value === 100)).toHaveLength(moving.length)
    leaf.page.view(false)
    await world.time.advance(100)
    sent.mockClear()
    await move(100)
    expect(sent.mock.calls.length).toBeGreaterThan(20)
  })

  it('wake a hidden page in a full mesh just as rarely, although every other page sends to it', async () => {
    const { world, viewer, here, move } = cursors()
    viewer.page.view(true)
    await world.time.advance(2000)
    const sent = [...viewer.links.values()].map(({ ends }) => vi.spyOn(ends[1] as ByteChannel, 'send'))
    await move(100)
    for (const { mock } of sent) expect(mock.calls.length).toBeLessThan(8)
    // The other members hold a value for at most a second, and then the page's own one does.
    await world.time.advance(2100)
    expect(shown(here.others)).toEqual(Array(CURSORS).fill(100))
  })

  it('wake a chain of hidden members just as rarely, and speed up when the last one becomes visible', async () => {
    const { world, viewer, move } = cursors()
    const row = [new Tab(world, 97), new Tab(world, 98), new Tab(world, 99)] as const
    const [first, , last] = row
    const channels = row.map((tab, at) => {
      world.link(row[at - 1] ?? viewer, tab)
      tab.page.view(true)
      return tab.page.channel<unknown, number>()
    })
    await world.time.advance(2000)
    const sent = vi.spyOn(viewer.links.get(first)?.ends[0] as ByteChannel, 'send')
    await move(100)
    expect(sent.mock.calls.length).toBeLessThan(8)
    last.page.view(false)
    await world.time.advance(300)
    expect(shown(channels.at(-1)?.others ?? []).filter((value) => value === 100)).toHaveLength(CURSORS)
    sent.mockClear()
    await move(100)
    expect(sent.mock.calls.length).toBeGreaterThan(20)
  })

  it('do not hold up the goodbye of a replica that ends', async () => {
    const world = new World()
    const [ending, staying] = world.tabs(2) as [Tab, Tab]
    world.link(ending, staying)
    ending.page.channel()
    await world.time.advance(500)
    ending.page.channel('another')
    await world.time.advance(3)
    const sent = vi.spyOn(ending.links.get(staying)?.ends[0] as ByteChannel, 'send')
    ending.host.close()
    expect(sent).toHaveBeenCalledOnce()
  })

  it('arrive before later messages from the same page, also at a hidden page', async () => {
    const { world, viewer, here, moving } = cursors()
    await world.time.advance(500)
    viewer.page.view(true)
    const seen: unknown[] = []
    here.onmessage = ({ from }) => seen.push(here.others.find(({ page }) => page === from)?.data)
    for (let value = 1; value <= 5; value++) {
      moving[0]?.share(value)
      moving[0]?.postMessage(value)
      await world.time.advance(40)
    }
    expect(messages(here.heard)).toEqual([1, 2, 3, 4, 5])
    expect(seen).toEqual([1, 2, 3, 4, 5])
  })

  it('are requested again if the last one was lost, and no page leaves', async () => {
    const { world, here, moving, viewer } = cursors()
    const sender = moving[0]
    await world.time.advance(500)
    here.heard.length = 0
    const tabs = [...viewer.links.keys()]
    for (const tab of tabs) world.lose(viewer, tab, true)
    sender?.share(7)
    await world.time.advance(50)
    for (const tab of tabs) world.lose(viewer, tab, false)
    expect(shown(here.others)).not.toContain(7)
    await world.time.advance(1500)
    expect(shown(here.others)).toContain(7)
    expect(here.heard).toEqual([])
  })
})

describe('a page whose timers fire late', () => {
  /** Two linked pages. `rate`: how many values arrive in a second, of one every 25 ms. */
  async function pair() {
    const world = new World()
    const [a, b] = world.tabs(2) as [Tab, Tab]
    world.link(a, b)
    const [mine, theirs] = [a.page.channel<unknown, number>(), b.page.channel<unknown, number>()]
    await world.time.advance(500)
    let [value, changes] = [0, 0]
    theirs.addEventListener('change', () => {
      changes += 1
    })
    const rate = async (late: number): Promise<number> => {
      world.timersLate = late
      changes = 0
      for (let calls = 0; calls < 40; calls++) {
        mine.share(++value)
        await world.time.advance(25)
      }
      return changes
    }
    return { world, rate, isLast: () => theirs.others[0]?.data === value }
  }

  it('sends a third as many values, ends with the last one, and speeds up when its timers recover', async () => {
    const { world, rate, isLast } = await pair()
    expect(await rate(1)).toBeGreaterThanOrEqual(29)
    await rate(20)
    await rate(20)
    const busy = await rate(20)
    expect(busy).toBeGreaterThanOrEqual(8)
    expect(busy).toBeLessThanOrEqual(12)
    await world.time.advance(150)
    expect(isLast()).toBe(true)
    await rate(0)
    await rate(0)
    expect(await rate(0)).toBeGreaterThanOrEqual(29)
  })
})

describe('two linked replicas', () => {
  it('exchange no messages while heartbeats show that both are alive, and resume when heartbeats stop', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as [Tab, Tab]
    const heartbeat = world.link(a, b)
    const [here] = [a.page.channel(), b.page.channel()]
    const stop = world.time.platform().every(250, heartbeat)
    await world.time.advance(2000)
    here.heard.length = 0
    const sent = vi.spyOn(a.links.get(b)?.ends[0] as ByteChannel, 'send')
    await world.time.advance(10_000)
    expect(sent).not.toHaveBeenCalled()
    stop()
    await world.time.advance(10_000)
    expect([here.others.length, here.heard]).toEqual([1, []])
  })

  it('set no timer for values that need not wait', async () => {
    const world = new World()
    const platform = world.time.platform()
    const every = vi.spyOn(platform, 'every')
    vi.spyOn(world.time, 'platform').mockReturnValue(platform)
    const [a, b] = world.tabs(2) as [Tab, Tab]
    world.link(a, b)
    const [mine, theirs] = [a.page.channel(), b.page.channel()]
    await world.time.advance(1100)
    every.mockClear()
    for (let value = 1; value <= 20; value++) {
      mine.share(value)
      await world.time.advance(40)
    }
    expect([theirs.others[0]?.data, every.mock.calls]).toEqual([20, []])
  })
})

it('new links are announced once a second until a page opens a channel, and immediately from then on', async () => {
  const world = new World()
  // These members have no Page, which would connect immediately.
  const tabs = ([1, 2, 3, 4, 5, 6] as ReplicaId[]).map(
    (id) => ({ id, host: new ChannelRelay(id, 1, world.time.platform(), {}), links: new Map() }) as Tab,
  )
  const frames = vi.spyOn(world, 'backlog')
  for (const [at, tab] of tabs.slice(1).entries()) {
    world.link(tabs[at] as Tab, tab)
    await world.time.advance(40)
  }
  expect(frames).not.toHaveBeenCalled()
  const ends = [0, 5].map((at) => new Page(world, (tabs[at] as Tab).host, BigInt(100 + at)).channel())
  await world.time.advance(500)
  expect(ends.map((one) => one.others.length)).toEqual([1, 1])
})
