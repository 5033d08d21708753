import { describe, expect, it } from 'vitest'
import { messages, type Tab, World } from './world.ts'

type Two = readonly [Tab, Tab]
type Three = readonly [Tab, Tab, Tab]

describe('pages with a direct link', () => {
  it('talk over it, and in order while they change to it and back', async () => {
    const world = new World()
    // Over the members a message takes much longer.
    world.latency = 40
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel<number>(), b.page.channel<number>()]
    await world.time.advance(1000)
    const took: number[] = []
    const sentAt = new Map<number, number>()
    there.onmessage = ({ data }) => took.push(world.time.now() - (sentAt.get(data) as number))
    let sent = 0
    const endpoint = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        sentAt.set(++sent, world.time.now())
        here.postMessage(sent)
        await world.time.advance(7)
      }
    }
    await endpoint(10)
    const cut = world.direct(a, b, () => 2)
    await endpoint(150)
    expect(took.slice(-50).every((ms) => ms < 5)).toBe(true)
    cut()
    await endpoint(100)
    await world.time.advance(1000)
    expect(took[0]).toBeGreaterThanOrEqual(40)
    expect(took.at(-1)).toBeGreaterThanOrEqual(40)
    expect(messages(there.heard)).toEqual(Array.from({ length: sent }, (_, at) => at + 1))
  })

  it('use the members as soon as a page without such a link is there, and lose nothing', async () => {
    const world = new World()
    world.latency = 20
    const [a, b, c] = world.tabs(3) as never as Three
    world.mesh([a, b, c])
    world.direct(a, b, () => 1)
    const [here, there] = [a.page.channel<number>(), b.page.channel<number>()]
    await world.time.advance(2000)
    let sent = 0
    const endpoint = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        here.postMessage(++sent)
        here.share(sent)
        await world.time.advance(5)
      }
    }
    await endpoint(20)
    const late = c.page.channel<number>()
    await endpoint(200)
    late.close()
    await endpoint(200)
    await world.time.advance(500)
    const all = Array.from({ length: sent }, (_, at) => at + 1)
    expect(messages(there.heard)).toEqual(all)
    expect(there.heard.filter(({ kind, page }) => kind !== 'message' && page === a.page.session)).toHaveLength(1)
    const heardLate = messages(late.heard) as number[]
    expect(heardLate.length).toBeGreaterThan(50)
    expect(heardLate).toEqual(all.slice(all.indexOf(heardLate[0] as number)).slice(0, heardLate.length))
    expect(late.heard.filter(({ kind, page }) => kind === 'leave' && page === a.page.session)).toEqual([])
  })

  it('go on after the session of one of them has ended', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    world.direct(a, b)
    const [here, there] = [a.page.channel<string>(), b.page.channel<string>()]
    await world.time.advance(1000)
    a.page.disconnect()
    await world.time.advance(2000)
    here.postMessage('from here')
    there.postMessage('from there')
    await world.time.advance(100)
    expect(messages(there.heard)).toEqual(['from here'])
    expect(messages(here.heard)).toEqual(['from there'])
  })
})
