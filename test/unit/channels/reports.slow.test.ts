import { describe, expect, it } from 'vitest'
import { messages, Page, type Tab, World } from './world.ts'

type Two = readonly [Tab, Tab]
type Three = readonly [Tab, Tab, Tab]

// Each test plays a report about another library: what went wrong there must come out right here.
describe('public reports', () => {
  it('dmotz/trystero#114: a greeting right after joining reaches the pages that are there', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    const there = b.page.channel()
    await world.time.advance(2000)
    const here = a.page.channel()
    here.postMessage('hello')
    world.link(a, b)
    await world.time.advance(500)
    expect(there.heard).toEqual([
      { kind: 'join', page: 101n, data: undefined },
      { kind: 'message', page: 101n, data: 'hello' },
    ])
  })

  it('dmotz/trystero#161: pages that only reach a third one hear each other through it', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    world.link(a, c)
    world.link(b, c)
    const [here, there] = [a.page.channel(), b.page.channel()]
    await world.time.advance(500)
    here.postMessage('by way of c')
    there.postMessage('only you', { to: a.page.session })
    await world.time.advance(100)
    expect(messages(there.heard)).toEqual(['by way of c'])
    expect(messages(here.heard)).toEqual(['only you'])
    // The third page has the channel not open, and does not count.
    expect(here.others.map(({ page }) => page)).toEqual([102n])
  })

  it('yjs/y-websocket#122: a page that reconnects is seen with what it shares', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel(), b.page.channel()]
    here.share({ x: 1 })
    await world.time.advance(500)
    world.cut(a, b)
    await world.time.advance(500)
    expect(there.others).toEqual([])
    world.link(a, b)
    await world.time.advance(500)
    expect(there.others).toEqual([expect.objectContaining({ page: 101n, data: { x: 1 } })])
    a.page.disconnect()
    await world.time.advance(600)
    expect(there.others).toEqual([expect.objectContaining({ page: 101n, data: { x: 1 } })])
    expect(there.heard.at(-1)).toEqual({ kind: 'join', page: 101n, data: { x: 1 } })
  })

  it('WordPress/gutenberg#75883: a page that is left or crashes is gone soon', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    world.mesh([a, b, c])
    const [, , here] = [a, b, c].map(({ page }) => page.channel()) as never as ReturnType<Page['channel']>[]
    await world.time.advance(500)
    a.host.close()
    await world.time.advance(300)
    expect(here?.others.map(({ page }) => page)).toEqual([102n])
    world.crash(b)
    await world.time.advance(400)
    expect(here?.others).toEqual([])
  })

  it('WordPress/gutenberg#75883: a page that falls silent is gone after some seconds, and may come back', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [, here] = [a.page.channel(), b.page.channel()]
    await world.time.advance(500)
    world.lose(a, b, true)
    await world.time.advance(2500)
    expect(here.others).toHaveLength(1)
    await world.time.advance(3500)
    expect(here.others).toEqual([])
    world.lose(a, b, false)
    await world.time.advance(2500)
    expect(here.others).toHaveLength(1)
  })

  it('supabase/realtime-js#121: a hidden page keeps its place, because it has no timers', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel(), b.page.channel()]
    await world.time.advance(500)
    // The page itself does nothing for an hour; only the worker's time goes on.
    await world.time.advance(3_600_000)
    here.postMessage('still here')
    await world.time.advance(50)
    expect(there.heard).toEqual([
      { kind: 'join', page: 101n, data: undefined },
      { kind: 'message', page: 101n, data: 'still here' },
    ])
  })

  it('supabase/realtime-js#169, supabase-flutter#237: objects of one name open and close apart', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [first, second, there] = [a.page.channel(), a.page.channel(), b.page.channel()]
    await world.time.advance(500)
    first.close()
    const third = a.page.channel()
    there.postMessage('to both')
    second.postMessage('from one')
    await world.time.advance(100)
    expect(messages(first.heard)).toEqual([])
    expect(messages(second.heard)).toEqual(['to both'])
    expect(messages(third.heard)).toEqual(['from one', 'to both'])
    expect(there.heard.filter(({ kind }) => kind !== 'message')).toHaveLength(1)
  })

  it('supabase/realtime-js#244: a new shared value is a change, and neither leave nor join', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel(), b.page.channel()]
    await world.time.advance(500)
    let changes = 0
    there.addEventListener('change', () => {
      changes += 1
      expect(there.others).toEqual([expect.objectContaining({ data: { x: changes } })])
    })
    for (const x of [1, 2, 3]) {
      here.share({ x })
      await world.time.advance(50)
    }
    expect(changes).toBe(3)
    expect(there.heard).toHaveLength(1)
  })

  it('flutter_supabase_chat_core#38: "is typing" at any speed never fails, and the newest value wins', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel<unknown, number>(), b.page.channel<unknown, number>()]
    await world.time.advance(500)
    let changes = 0
    there.addEventListener('change', () => {
      changes += 1
    })
    for (let value = 1; value <= 1000; value++) {
      here.share(value)
      await world.time.advance(1)
    }
    await world.time.advance(100)
    expect(there.others.map(({ data }) => data)).toEqual([1000])
    expect(changes).toBeGreaterThan(20)
    expect(changes).toBeLessThanOrEqual(34)
  })

  it('supabase/realtime#1427: messages of one sender keep their order, small and large', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    world.link(a, b)
    world.link(b, c)
    const [here, there] = [a.page.channel(), c.page.channel<string>()]
    await world.time.advance(500)
    const sent = Array.from({ length: 60 }, (_, at) => `${at} ${'x'.repeat(at % 5 === 0 ? 60_000 : 10)}`)
    for (const [at, one] of sent.entries()) here.postMessage(one, at % 3 === 0 ? { to: c.page.session } : {})
    await world.time.advance(2000)
    expect(messages(there.heard)).toEqual(sent)
  })

  it('yjs/y-webrtc#42: a text of 300,000 characters arrives, and one that is too large is refused', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel(), b.page.channel()]
    await world.time.advance(500)
    const text = 'ä'.repeat(300_000)
    here.postMessage(text)
    await world.time.advance(1000)
    expect(messages(there.heard)).toEqual([text])
    expect(() => here.postMessage('x'.repeat(1_100_000))).toThrow(expect.objectContaining({ code: 'TooLarge' }))
    expect(() => here.share('x'.repeat(17_000))).toThrow(expect.objectContaining({ code: 'TooLarge' }))
    const large = new Uint8Array(8 * 1024 * 1024).fill(7)
    here.postMessage(large, { to: b.page.session })
    await world.time.advance(5000)
    expect((messages(there.heard)[1] as Uint8Array).length).toBe(large.length)
  })

  it('go-libp2p-pubsub#152: where messages are lost, the sender leaves and joins again', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const [here, there] = [a.page.channel(), b.page.channel()]
    here.share('shown')
    await world.time.advance(500)
    there.heard.length = 0
    here.postMessage(1)
    await world.time.advance(50)
    world.lose(a, b, true)
    here.postMessage(2)
    await world.time.advance(50)
    world.lose(a, b, false)
    // No other message follows: the loss shows all the same.
    await world.time.advance(2000)
    here.postMessage(3)
    await world.time.advance(50)
    expect(there.heard).toEqual([
      { kind: 'message', page: 101n, data: 1 },
      { kind: 'leave', page: 101n, data: 'shown' },
      { kind: 'join', page: 101n, data: 'shown' },
      { kind: 'message', page: 101n, data: 3 },
    ])
  })

  it('comlink#601, #63: calls to a page that is gone reject, and functions end with their offer', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const never = (): Promise<never> => new Promise(() => undefined)
    const offered = a.page.calls().offer('camera/1', new Map([['photo', never]]))
    const instance = { id: '1', payload: {}, since: 0, session: a.page.session, functions: ['photo'] }
    const list = async function* () {
      yield [instance]
      await never()
    }
    const got = b.page.calls().get('camera', list, new AbortController().signal)
    await world.time.advance(1000)
    const camera = (await got) as { readonly photo: () => Promise<unknown> }
    const photo = camera.photo()
    photo.catch(() => undefined)
    await world.time.advance(60_000)
    a.host.close()
    await world.time.advance(500)
    await expect(photo).rejects.toMatchObject({ code: 'ConnectionLoss' })
    await expect(camera.photo()).rejects.toMatchObject({ code: 'ConnectionLoss' })
    offered()
  })

  it('liveblocks#1157: a sender is in the list from before its first message to after its last', async () => {
    const world = new World()
    const [a, b, c] = world.tabs(3) as never as Three
    world.link(a, b)
    world.link(b, c)
    const there = c.page.channel()
    await world.time.advance(500)
    const listed: boolean[] = []
    there.onmessage = ({ from }) => listed.push(there.others.some(({ page }) => page === from))
    for (let round = 0; round < 5; round++) {
      const here = a.page.channel()
      here.postMessage('first')
      await world.time.advance(round * 20)
      here.postMessage('last')
      here.close()
      await world.time.advance(500)
    }
    expect(listed).toEqual(Array(10).fill(true))
    expect(there.heard.map(({ kind }) => kind)).toEqual(Array(5).fill(['join', 'message', 'message', 'leave']).flat())
  })

  it('liveblocks#304: messages and shared values have types', () => {
    const world = new World()
    const [a] = world.tabs(1)
    const channel = (a as Tab).page.channel<{ readonly text: string }, number>()
    channel.addEventListener('message', ({ data }) => data.text satisfies string)
    channel.addEventListener('join', ({ data }) => data satisfies number)
    // @ts-expect-error A number is no message of this channel.
    channel.postMessage(1)
    // @ts-expect-error A text is no shared value of it.
    channel.share('1')
  })

  it('hocuspocus#1096: a page without a replica cannot speak under the name of another one', async () => {
    const world = new World()
    const [a, b] = world.tabs(2) as never as Two
    world.link(a, b)
    const there = b.page.channel()
    // Its session is the one that the member has granted; nothing that it sends names another one.
    const client = new Page(world, a.host, 77n, true)
    const here = client.channel()
    await world.time.advance(500)
    here.postMessage('hello')
    await world.time.advance(100)
    expect(there.heard).toEqual([
      { kind: 'join', page: 77n, data: undefined },
      { kind: 'message', page: 77n, data: 'hello' },
    ])
  })
})
