// Every role falls back to the signaling server's relay, however WebRTC fails.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect } from 'node:net'
import type { Keeper } from '../../src/index.ts'
import { SignalServer } from '../../src/node/index.ts'
import { freePort, Program } from '../integration/servers/process.ts'
import { FAULTS, Firewall, hideCandidates, removeWebRtc } from './broken-webrtc.ts'
import { expect, type Page } from './fixtures.ts'
import { Relay } from './relay.ts'
import { test as base, HERE } from './servers.ts'

declare global {
  interface Window {
    /** Each role has an ensemble of its own, so that a page's only peer is the other page. */
    byRole: Record<Role, { readonly keeper: Keeper; readonly session: Keeper['sessionId'] }>
  }
}

const ROLES = ['member', 'client', 'guest'] as const
type Role = (typeof ROLES)[number]
const sessionTimeout = 21_000

const test = base.extend<{ readonly atEnd: (end: () => unknown) => void }>({
  atEnd: async ({ servers: _ }, use) => {
    const ends: (() => unknown)[] = []
    await use((end) => void ends.push(end))
    for (const end of ends) await end()
  },
})

/** Creates an ensemble, and resolves with an invitation to it. */
const invite = (owner: Page, role: Role, url: string): Promise<string> =>
  owner.evaluate(
    async ([role, url, sessionTimeout]) => {
      window.notices ??= []
      const keeper = await window.tabkeeper.Keeper.open({
        ...{
          ensemble: crypto.randomUUID(),
          signaling: [url],
          secret: new Uint8Array(32),
          create: 'always',
          sessionTimeout,
        },
        onNotice: ({ code, message }) => window.notices.push(`${role} ${code}: ${message}`),
      })
      window.byRole = { ...window.byRole, [role]: { keeper, session: keeper.sessionId } }
      if (role !== 'guest') return keeper.invitation({ role })
      await keeper.queue('q').serveGuests({ check: () => true })
      return keeper.invitation({ role, queue: 'q', tasks: ['twice'], expires: 3_600_000 })
    },
    [role, url, sessionTimeout] as const,
  )

const work = (visitor: Page, role: Role, link: string): Promise<void> =>
  visitor.evaluate(
    async ([role, link, sessionTimeout]) => {
      window.notices ??= []
      const onNotice = ({ code, message }: { code: string; message: string }) =>
        window.notices.push(`${role} ${code}: ${message}`)
      const handlers = { twice: (file: unknown) => new Blob([file as Blob, file as Blob]) }
      if (role === 'guest') return void (await window.tabkeeper.workFor(link, handlers, { onNotice }))
      const keeper = await window.tabkeeper.Keeper.join(link, { sessionTimeout, onNotice })
      window.byRole = { ...window.byRole, [role]: { keeper, session: keeper.sessionId } }
      await keeper.queue('q').worker(handlers)
    },
    [role, link, sessionTimeout] as const,
  )

const inspectMember = (page: Page) => page.evaluate(() => window.byRole.member.keeper.inspect())
const routesOf = async (page: Page) => (await inspectMember(page)).links.map(({ route }) => route)
const noticesOf = async (page: Page, pattern: RegExp): Promise<string[]> =>
  (await page.evaluate(() => window.notices ?? [])).filter((one) => pattern.test(one)).sort()

/** Makes the visitor work for the owner in all roles, each time as the side that dials. */
const meet = (owner: Page, visitor: Page, url: string): Promise<unknown> =>
  Promise.all(
    ROLES.map(async (role) => {
      for (;;) {
        await work(visitor, role, await invite(owner, role, url))
        // The member with the larger id dials, and ids are random.
        if (role !== 'member' || (await inspectMember(visitor)).replica > (await inspectMember(owner)).replica) return
        for (const page of [visitor, owner]) await page.evaluate(() => window.byRole.member.keeper.close())
      }
    }),
  )

const completesTask = (owner: Page, role: Role): Promise<boolean> =>
  owner.evaluate(async (role) => {
    const text = 'abc'.repeat(100_000)
    const task = await window.byRole[role].keeper.queue('q').add('twice', new Blob([text]))
    return (await ((await task.result({ timeout: 60_000 })) as Blob).text()) === text + text
  }, role)

async function expectAllToWork(owner: Page, visitor: Page): Promise<void> {
  await Promise.all(ROLES.map(async (role) => expect(await completesTask(owner, role), role).toBe(true)))
  expect(await routesOf(visitor)).toEqual(['relayed'])
  const lostSessions = (): string[] =>
    Object.entries(window.byRole).flatMap(([role, { keeper, session }]) => (keeper.sessionId === session ? [] : role))
  for (const page of [owner, visitor]) expect(await page.evaluate(lostSessions)).toEqual([])
}

/** The full run tries each quick fault at one side, and the nightly run the other combinations. */
function tagOf(fault: string, side: string): string {
  const sideInFullRun = Object.keys(FAULTS).indexOf(fault) % 2 === 0 ? 'dials' : 'is dialed'
  return fault === 'hangs' || side !== sideInFullRun ? ' @slow' : ''
}

for (const side of ['dials', 'is dialed']) {
  for (const [fault, breakWebRtc] of Object.entries(FAULTS))
    test(`a member, a client and a guest work if WebRTC ${fault} at the side that ${side}${tagOf(fault, side)}`, async ({
      atEnd,
      browsers,
      servers,
    }) => {
      const [owner, visitor] = (await browsers(2)) as [Page, Page]
      const firewall = new Firewall()
      atEnd(() => firewall.close())
      await breakWebRtc(side === 'dials' ? visitor : owner, firewall)
      await meet(owner, visitor, await servers.signal())
      if (fault === 'dies later') {
        await expect.poll(() => routesOf(visitor)).toEqual(['direct'])
        firewall.passes = side === 'dials' ? 'STUN' : 'nothing'
      }
      await expectAllToWork(owner, visitor)
      await expect.poll(() => firewall.dropped > 0).toBe(firewall.passes !== 'all')
    })
}

async function signalWith(options: object, atEnd: (end: () => unknown) => void): Promise<string> {
  const server = await SignalServer.start({ listen: HERE, firstStart: true, ...options })
  atEnd(() => server.close())
  return `ws://127.0.0.1:${server.address.port}/`
}

test('without WebRTC and without a relay, each role learns both causes', async ({ atEnd, browsers }) => {
  const [owner, visitor] = (await browsers(2)) as [Page, Page]
  const url = await signalWith({ linkBytesPerSecond: 0 }, atEnd)
  await visitor.evaluate(removeWebRtc)
  for (const role of ROLES) {
    // The call waits until the test closes its page.
    work(visitor, role, await invite(owner, role, url)).catch(() => undefined)
    const causes = new RegExp(`^${role} .*WebRTC is missing or turned off here, and no signaling server here carries`)
    await expect.poll(() => noticesOf(visitor, causes)).not.toEqual([])
  }
  expect(await noticesOf(visitor, /TURN|firewall/)).toEqual([])
})

test('each relayed role reports a silent STUN server and a wrong TURN secret once @slow', async ({
  atEnd,
  browsers,
  servers,
}) => {
  const silent = createSocket('udp4')
  await once(silent.bind(0, HERE.host), 'listening')
  atEnd(() => silent.close())
  const port = await freePort()
  const flags = `-n -L ${HERE.host} -E ${HERE.host} -p ${port} --use-auth-secret --static-auth-secret right -r test --no-stun --no-tls --no-dtls --no-cli -l stdout`
  const coturn = new Program('turnserver', [
    ...flags.split(' '),
    `--pidfile=${servers.folder}/pid`,
    `--db=${servers.folder}/db`,
  ])
  atEnd(() => coturn.stop())
  const listens = (): Promise<boolean> => {
    const socket = connect(port, HERE.host)
    return once(socket, 'connect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy())
  }
  await expect.poll(listens).toBe(true)
  const stun = `stun:${HERE.host}:${silent.address().port}`
  const turn = `turn:${HERE.host}:${port}`
  const url = await signalWith({ ice: [stun, turn], turnSecret: 'wrong', turnPublic: true }, atEnd)
  const [owner, visitor] = (await browsers(2)) as [Page, Page]
  await visitor.evaluate(hideCandidates)
  await Promise.all(ROLES.map(async (role) => work(visitor, role, await invite(owner, role, url))))
  const faults = [`${stun} does not answer (code 701)`, `${turn} refuses the credentials (code 401)`]
  const expected = ROLES.flatMap(() => faults.map((fault) => expect.stringContaining(fault)))
  for (const page of [visitor, owner]) await expect.poll(() => noticesOf(page, /LinkFailed.*\(code/)).toEqual(expected)
})

test('a guest with a wrong clock is served, and cut connections do not count against its task', async ({
  atEnd,
  browsers,
  servers,
}) => {
  const [owner, guest] = (await browsers(2)) as [Page, Page]
  const url = await servers.signal()
  const balancer = await Relay.to(Number(new URL(url).port))
  atEnd(() => balancer.close())
  await guest.evaluate(removeWebRtc)
  await guest.evaluate(
    async ([link, address]) => {
      const { now } = Date
      Date.now = () => now() + 7_200_000
      window.seen = []
      const twice = (file: unknown) =>
        window.seen.push('run') <= 3 ? new Promise(() => undefined) : new Blob([file as Blob, file as Blob])
      await window.tabkeeper.workFor(link, { twice }, { signaling: [address] })
    },
    [await invite(owner, 'guest', url), balancer.url] as const,
  )
  const completes = completesTask(owner, 'guest')
  for (const runs of [1, 2, 3]) {
    await guest.waitForFunction((least) => window.seen.length >= least, runs)
    balancer.reset()
  }
  expect(await completes).toBe(true)
})

test('thirty relayed guests that arrive together all work @slow', async ({ browsers, servers }) => {
  const [owner, ...guests] = (await browsers(31)) as [Page, ...Page[]]
  const link = await invite(owner, 'guest', await servers.signal())
  await owner.evaluate(async () => {
    await window.byRole.guest.keeper.queue('q').addAll(Array(30).fill({ name: 'twice', input: 1 }))
  })
  for (const guest of guests) await guest.evaluate(hideCandidates)
  const began = performance.now()
  const startsTask = (text: string): Promise<void> =>
    new Promise((started) => void window.tabkeeper.workFor(text, { twice: () => new Promise(() => started()) }))
  await Promise.all(guests.map((guest) => guest.evaluate(startsTask, link)))
  console.log(`All guests work after ${Math.round(performance.now() - began)} ms.`)
  const connected = () =>
    owner.evaluate(
      async () => (await window.byRole.guest.keeper.queue('q').guests()).filter(({ ended }) => !ended).length,
    )
  await expect.poll(connected).toBe(30)
})
