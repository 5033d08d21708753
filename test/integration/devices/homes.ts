import { strict as assert } from 'node:assert'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CLI } from '../../fixtures/prebuilt.ts'
import type { Tab } from './device.ts'
import type { Ground } from './ground.ts'
import { inspect, startWriting, stopWriting, until, write } from './in-tab.ts'
import type { Firewall, Network } from './network.ts'
import { signalUrl } from './stations.ts'
import { HOMES, inThreeHomes } from './three-homes.ts'

declare global {
  interface Window {
    /** How many photos this page has processed. */
    photosSeen: number
    hashPhoto(photo: Blob): Promise<string>
    randomPhoto(bytes: number): Blob
    peerConnections: RTCPeerConnection[]
  }
}

interface Homes {
  readonly network: Network
  readonly laptop: Tab
  readonly phone: Tab
  readonly guest: Tab
}

function prepare(): void {
  window.photosSeen = 0
  window.hashPhoto = async (photo) =>
    new Uint8Array(await crypto.subtle.digest('SHA-256', await photo.arrayBuffer())).join()
  window.randomPhoto = (bytes) =>
    new Blob(Array.from({ length: bytes / 50_000 }, () => crypto.getRandomValues(new Uint8Array(50_000))))
  window.peerConnections = []
  window.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(config?: RTCConfiguration) {
      super(config)
      window.peerConnections.push(this)
    }
  }
  // Not every change of the network fires this event, so the library must do without it.
  addEventListener('online', (event) => event.stopImmediatePropagation())
}

const connectionsOf = (tab: Tab): Promise<number> =>
  tab.evaluate(() => window.peerConnections.filter(({ connectionState }) => connectionState === 'connected').length)

/** Makes the laptop and the phone members of one group, whose vote is at the signaling server. */
const withHomes = (
  ground: Ground,
  firewall: Firewall,
  loss: number,
  run: (homes: Homes) => Promise<void>,
): Promise<void> =>
  inThreeHomes(ground, firewall, loss, async (devices, { network }) => {
    const [laptop, phone, guest] = (await Promise.all(devices.map((device) => device.open()))) as [Tab, Tab, Tab]
    for (const tab of [laptop, phone, guest]) await tab.evaluate(prepare)
    const invitation = await laptop.evaluate(
      async (url: string) => {
        window.keeper = await window.tabkeeper.Keeper.openGroup({
          name: 'photos',
          signaling: [url],
          onInvitation: () => true,
        })
        return window.keeper.invitation()
      },
      signalUrl(network, 'server'),
    )
    await joinBy(phone, invitation)
    await until('the vote at the server', 30_000, async () => {
      const { voters, joint, devices } = await laptop.evaluate(() => window.keeper.inspect())
      return !joint && voters.every((id) => devices?.[id]?.includes('server')) ? null : voters.join()
    })
    await run({ network, laptop, phone, guest })
  })

const joinBy = (tab: Tab, invitation: string): Promise<void> =>
  tab.evaluate(async (text: string) => {
    window.keeper = await window.tabkeeper.Keeper.join(text, { signal: AbortSignal.timeout(60_000) })
  }, invitation)

const untilRoute = (tab: Tab, route: string): Promise<void> =>
  until(`a link that is ${route}`, 90_000, async () => {
    const { links } = await inspect(tab)
    return links.some((link) => link.route === route && (link.roundTrip ?? 0) >= 80) ? null : JSON.stringify(links)
  })

/** Makes the page process photos: as a guest of this link, or else as a member. */
const work = (tab: Tab, link: string | null = null): Promise<void> =>
  tab.evaluate(async (link: string | null) => {
    const hash = async (photo: unknown): Promise<string> => {
      await new Promise((resolve) => setTimeout(resolve, 1000))
      window.photosSeen += 1
      return window.hashPhoto(photo as Blob)
    }
    if (link === null) await window.keeper.queue('photos').worker({ hash })
    else await window.tabkeeper.workFor(link, { hash })
  }, link)

/** Runs a job of random photos. Resolves with `right` if all results are, and never rejects. */
const runJob = (tab: Tab, count: number, bytes: number): Promise<string> =>
  tab
    .evaluate(
      async (length: number, size: number) => {
        const photos = Array.from({ length }, () => window.randomPhoto(size))
        const results = await (await window.keeper.queue('photos').map('hash', photos)).result()
        return String(results) === String(await Promise.all(photos.map(window.hashPhoto))) ? 'right' : 'wrong results'
      },
      count,
      bytes,
    )
    .catch(String)

/** A job of photos runs on all three devices, while the phone changes its address. */
async function photosWhileMoving({ network, laptop, phone, guest }: Homes, route: 'direct' | 'relayed'): Promise<void> {
  const sessions = (): Promise<string[]> =>
    Promise.all([laptop, phone].map((tab) => tab.evaluate(() => String(window.keeper.sessionId))))
  const link = await laptop.evaluate(async () => {
    await window.keeper.queue('photos').serveGuests({ check: () => true })
    return window.keeper.invitation({ role: 'worker', queue: 'photos', tasks: ['hash'], page: location.href })
  })
  await Promise.all([work(laptop), work(phone), work(guest, link), untilRoute(phone, route)])
  const before = await sessions()
  await startWriting(phone, 'phone')
  const job = runJob(laptop, 24, 100_000)
  await until('a photo on each device', 60_000, async () => {
    const seen = await Promise.all([laptop, phone, guest].map((tab) => tab.evaluate(() => window.photosSeen)))
    return seen.includes(0) ? seen.join() : null
  })
  network.move('phone')
  await write(phone, '/moved')
  assert.equal(await job, 'right')
  const writes = (await stopWriting(phone)).slice(0, -1)
  console.log(
    `        the longest write took ${Math.max(...writes.map(({ sent, acked }) => (acked ?? sent) - sent))} ms`,
  )
  assert.deepEqual(
    writes.filter(({ acked }) => acked === null),
    [],
  )
  await untilRoute(phone, route)
  assert.deepEqual(await sessions(), before)
  assert.equal(await connectionsOf(guest), route === 'direct' ? 1 : 0)
}

/** A member in Node joins in the third home and runs photos. Its crash then stops nobody. */
async function photosWithNode({ network, laptop, phone }: Homes, route: 'direct' | 'relayed'): Promise<void> {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-homes-'))
  const handlers = fileURLToPath(new URL('./node-handlers.ts', import.meta.url))
  const args = [...CLI, 'work', handlers, '--data', data, '--device', 'desktop', '--queue', 'photos']
  const env = { ...process.env, TABKEEPER_LINK: await laptop.evaluate(() => window.keeper.invitation()) }
  const node = spawn(...network.on('guest', process.execPath, ...args), { env, stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(node, 'exit')
  let output = ''
  node.stdout.on('data', (text) => {
    output += text
  })
  try {
    await until(`a member in Node whose link is ${route}`, 90_000, async () => {
      const { links, devices } = await laptop.evaluate(() => window.keeper.inspect())
      const link = links.find(({ peer }) => devices?.[peer] === 'desktop')
      return link?.route === route && output.includes('working') ? null : output + JSON.stringify(links)
    })
    await until('a photo in Node', 90_000, async () => {
      assert.equal(await runJob(phone, 8, 100_000), 'right')
      return output.includes('finished hash') ? null : output
    })
  } finally {
    node.kill('SIGKILL')
    await exited
    rmSync(data, { recursive: true, force: true })
  }
  await write(phone, '/without-node')
}

export const homes = (ground: Ground): Promise<void> =>
  ground.report.check(
    'three homes run a job over direct links, while the phone changes its address, and with Node',
    () =>
      withHomes(ground, 'ordinary', 0.005, async (homes) => {
        await photosWhileMoving(homes, 'direct')
        await photosWithNode(homes, 'direct')
      }),
  )

export const symmetric = (ground: Ground): Promise<void> =>
  ground.report.check('behind symmetric NAT, a member, a guest and a thin client are relayed', () =>
    withHomes(ground, 'symmetric', 0.005, async (homes) => {
      await photosWhileMoving(homes, 'relayed')
      await joinBy(homes.guest, await homes.laptop.evaluate(() => window.keeper.invitation({ role: 'client' })))
      assert.equal(await runJob(homes.guest, 2, 400_000), 'right')
      await photosWithNode(homes, 'relayed')
    }),
  )

export const blocked = (ground: Ground): Promise<void> =>
  ground.report.check('without UDP the homes are relayed, and a link moves to a direct path that appears', () =>
    withHomes(ground, 'noUdp', 0.005, async (homes) => {
      await photosWhileMoving(homes, 'relayed')
      for (const home of HOMES) homes.network.setFirewall(home, 'ordinary')
      await untilRoute(homes.phone, 'direct')
      await write(homes.phone, '/direct')
    }),
  )

const TCP_PORT = 9000
const TCP_SECONDS = 10

/** Returns the Mbit/s of a TCP transfer through the laptop's uplink, as the server receives it. */
async function tcpRate(network: Network): Promise<number> {
  const receive = `require('net').createServer((socket) => setTimeout(() => { console.log(socket.bytesRead); process.exit() }, ${TCP_SECONDS}e3, socket.resume())).listen(${TCP_PORT}, () => console.log())`
  const send = `require('net').connect(${TCP_PORT}, '${network.address('server')}').on('error', () => {}).write(Buffer.alloc(5e7)); setTimeout(process.exit, ${TCP_SECONDS + 1}e3)`
  const { stdout } = spawn(...network.on('server', process.execPath, '-e', receive))
  await once(stdout, 'data')
  execFileSync(...network.on('laptop', process.execPath, '-e', send))
  const [bytes] = await once(stdout, 'data')
  return Number(String(bytes)) / 125_000 / TCP_SECONDS
}

export const loss = (ground: Ground): Promise<void> =>
  ground.report.check('under packet loss a file uses several connections, and leaves TCP its share', () =>
    withHomes(ground, 'ordinary', 0.01, async ({ network, laptop, phone }) => {
      await Promise.all([work(phone), untilRoute(phone, 'direct')])
      const alone = await tcpRate(network)
      const job = runJob(laptop, 1, 35e6)
      await until('more connections', 30_000, async () => ((await connectionsOf(laptop)) > 9 ? null : 'few'))
      const beside = await tcpRate(network)
      console.log(`        TCP: ${alone.toFixed(1)} Mbit/s alone, ${beside.toFixed(1)} beside the file`)
      assert.ok(beside >= alone / 3)
      assert.equal(await job, 'right')
      await until('idle connections close', 40_000, async () => ((await connectionsOf(laptop)) === 1 ? null : 'open'))
    }),
  )
