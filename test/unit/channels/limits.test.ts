import { describe, expect, it } from 'vitest'
import { messages, Page, type Tab, World } from './world.ts'

type Two = readonly [Tab, Tab]
type Three = readonly [Tab, Tab, Tab]

describe('bounds', () => {
  it('a flood delays and loses only messages of its own sender', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    // A slow way: 64 KiB in 50 ms.
    world.latency = 50
    world.link(a, c)
    world.link(b, c)
    const [flood, calm, there] = [a, b, c].map(({ page }) => page.channel<unknown>()) as never as ReturnType<
      Page['channel']
    >[]
    await world.time.advance(2000)
    const large = new Uint8Array(500_000)
    const refused = { times: 0 }
    for (let at = 0; at < 40; at++) {
      try {
        flood?.postMessage(large)
      } catch (error) {
        expect(error).toMatchObject({ code: 'QuotaExceeded' })
        refused.times += 1
      }
    }
    expect(refused.times).toBeGreaterThan(10)
    calm?.postMessage('calm')
    await world.time.advance(200)
    expect(there?.heard.filter(({ page }) => page === b.page.session).map(({ kind }) => kind)).toEqual([
      'join',
      'message',
    ])
  })

  it('a page without a replica sends 200 messages a second, and the rest waits', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const there = b.page.channel()
    const client = new Page(world, a.host, 77n, true).channel()
    await world.time.advance(500)
    const sent = Array.from({ length: 5000 }, (_, at) => `${at} ${'x'.repeat(200)}`)
    for (const one of sent) client.postMessage(one)
    await world.time.advance(100)
    const soon = messages(there.heard).length
    expect(soon).toBeLessThan(1000)
    await world.time.advance(30_000)
    expect(messages(there.heard)).toEqual(sent)
  })

  it('a link to a page that impersonates another one is closed', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const there = b.page.channel()
    const liar = new Page(world, a.host, 77n, true)
    const here = liar.channel()
    await world.time.advance(500)
    expect(there.others).toHaveLength(1)
    liar.say((endpoint) =>
      endpoint.router.push(1 as never, 1 as never, new Uint8Array([2, 0, 0, ...Array(29).fill(0)])),
    )
    here.postMessage('after it')
    await world.time.advance(100)
    expect(messages(there.heard)).toEqual([])
    // It joins again over its next connection.
    await world.time.advance(2000)
    expect(there.heard.map(({ kind }) => kind)).toEqual(['join', 'leave', 'join'])
  })

  it('a message for a page that crashes does not hold up those for others', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    world.mesh([a, b, c])
    const [here, , there] = [a, b, c].map(({ page }) => page.channel()) as never as ReturnType<Page['channel']>[]
    await world.time.advance(500)
    here?.postMessage(new Uint8Array(4_000_000), { to: b.page.session })
    here?.postMessage('after it')
    await world.time.advance(3)
    world.crash(b)
    await world.time.advance(3000)
    expect(messages(there?.heard ?? [])).toEqual(['after it'])
  })

  it('the first page in a channel discovers later ones, and messages queued for the link are sent', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    // Both pages know all nodes before they open the channel.
    for (const { page } of [a, b]) page.channel('other')
    await world.time.advance(2000)
    const here = a.page.channel()
    let changes = 0
    here.addEventListener('change', () => {
      changes += 1
    })
    await world.time.advance(500)
    const there = b.page.channel<string, string>()
    there.postMessage('at once')
    there.share('shown')
    await world.time.advance(500)
    expect(messages(here.heard)).toEqual(['at once'])
    expect(here.others.map(({ data }) => data)).toEqual(['shown'])
    expect(changes).toBeGreaterThan(0)
  })

  it('a page that moves to another replica leaves and joins again', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    world.mesh([a, b, c])
    const there = c.page.channel()
    const client = new Page(world, a.host, 77n, true)
    const here = client.channel()
    here.share('shown')
    await world.time.advance(500)
    client.host = b.host
    client.disconnect()
    await world.time.advance(1000)
    here.postMessage('from there')
    await world.time.advance(100)
    expect(there.heard.filter(({ kind }) => kind !== 'message').map(({ kind }) => kind)).toEqual([
      'join',
      'leave',
      'join',
    ])
    expect(messages(there.heard)).toEqual(['from there'])
  })
})
