// The vote is at the server, and the way there is slow or breaks without a sign.

import { expect, type Page } from './fixtures.ts'
import { inspect, open } from './in-page.ts'
import { Relay } from './relay.ts'
import { SECRET } from './secret.ts'
import { type Servers, test } from './servers.ts'

const relays: Relay[] = []
test.afterEach(() => Promise.all(relays.splice(0).map((relay) => relay.close())))

const optionsOf = ({ url }: Relay) => ({ signaling: [url], secret: SECRET })

/** Starts a server, and returns two relays to it. */
async function startServer(servers: Servers): Promise<readonly [Relay, Relay]> {
  const args = ['signal', '--listen', '127.0.0.1:0', '--keep', servers.folder, '--first-start']
  const port = Number(await servers.command(args).waitFor(/ws:\S+:(\d+)/))
  const both = [await Relay.to(port), await Relay.to(port)] as const
  relays.push(...both)
  return both
}

async function found(page: Page, relay: Relay): Promise<void> {
  await open(page, 'notes', optionsOf(relay))
  await page.evaluate(() => window.keeper.create('/note').then(() => void window.keeper.invitation()))
  const votesHere = async (): Promise<boolean> => {
    const { voters, replica } = await inspect(page)
    return voters.includes(replica)
  }
  await expect.poll(votesHere).toBe(false)
}

const write = (page: Page): Promise<void> =>
  page.evaluate(async () => {
    for (;;)
      try {
        return void (await window.keeper.setData('/note', 'written'))
      } catch (error) {
        if ((error as { readonly code?: string }).code !== 'SessionExpired') throw error
      }
  })

test('a new device opens alone over a round trip of 1.8 s, and gets no false notices meanwhile', {
  tag: '@slow',
}, async ({ browsers, servers }) => {
  const [fast, slow] = await startServer(servers)
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await found(ann, fast)
  await ann.close()
  slow.delay = 900
  await open(bob, 'notes', optionsOf(slow))
  await write(bob)
  const notices = await bob.evaluate(() => window.notices)
  expect(
    notices.filter((one) => /recover|create: 'always'|another page writes|too few|cannot reach/.test(one)),
  ).toEqual([])
  expect(notices).toContainEqual(expect.stringMatching(/The signaling server 127\.0\.0\.1:\d+ /))
})

test('a follower whose connections a router has forgotten writes again within seconds @slow', async ({
  browsers,
  servers,
}) => {
  const [annsRelay, bobsRelay] = await startServer(servers)
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await found(ann, annsRelay)
  await bob.evaluate(() => {
    const connections: RTCPeerConnection[] = []
    window.kept = connections
    window.RTCPeerConnection = class extends RTCPeerConnection {
      constructor(configuration?: RTCConfiguration) {
        super(configuration)
        connections.push(this)
      }
    }
  })
  await open(bob, 'notes', optionsOf(bobsRelay))
  await write(bob)
  expect((await inspect(ann)).role).toBe('leading')
  const began = performance.now()
  bobsRelay.forget()
  await bob.evaluate(() => {
    for (const connection of window.kept as RTCPeerConnection[]) connection.close()
  })
  await write(bob)
  const took = performance.now() - began
  console.log(`written again after ${Math.round(took)} ms`)
  // The regular pings alone would take 25 s at least.
  expect(took).toBeLessThan(15_000)
})
