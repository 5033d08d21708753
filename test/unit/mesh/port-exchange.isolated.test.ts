import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { replicaLock } from '../../../src/base/liveness-locks.ts'
import { PortExchange, type PortOffer } from '../../../src/mesh/port-exchange.ts'

const ensemble = 'a'.repeat(32) as EnsembleId
const [one, two, three] = [1, 2, 3] as [ReplicaId, ReplicaId, ReplicaId]

/** The exchange that runs for all pages; null if it was never started. */
let connect: ((event: { ports: readonly MessagePort[] }) => void) | null
let now: number
let isFileThere: boolean
const ports: MessagePort[] = []
const open: PortExchange[] = []

/** How many pages have connected to the SharedWorker. */
let connections = 0

/** Starts the real script again. */
async function startExchange(): Promise<void> {
  vi.resetModules()
  vi.stubGlobal('addEventListener', (_: 'connect', listener: typeof connect) => {
    connect = listener
  })
  await import('../../../workers/exchange.ts')
}

class FakeSharedWorker {
  readonly port: MessagePort
  onerror: (() => void) | null = null

  constructor() {
    const { port1, port2 } = new MessageChannel()
    ports.push(port1, port2)
    this.port = port1
    connections += 1
    if (isFileThere) connect?.({ ports: [port2] })
    else setImmediate(() => this.onerror?.())
  }
}

beforeEach(async () => {
  now = 0
  connections = 0
  isFileThere = true
  vi.stubGlobal('SharedWorker', FakeSharedWorker)
  await startExchange()
})
afterEach(() => {
  for (const each of open.splice(0)) each.close()
  for (const port of ports.splice(0)) port.close()
  vi.unstubAllGlobals()
})

async function page(replica: ReplicaId, takes = true) {
  const exchange = new PortExchange(() => now)
  open.push(exchange)
  const offers: PortOffer[] = []
  exchange.onoffer = (offer) => {
    offers.push(offer)
    ports.push(offer.ends.control, offer.ends.bulk)
    return takes
  }
  await exchange.enter(ensemble, replica)
  return { exchange, offers }
}

/** Lets time pass until `promise` settles. */
async function until<T>(promise: Promise<T>): Promise<T> {
  let settled = false
  void promise.finally(() => {
    settled = true
  })
  for (let turns = 0; !settled && turns < 100; turns++) {
    await new Promise((resolve) => setTimeout(resolve, 1))
    now += 50
    for (const each of open) each.ticked()
  }
  return promise
}

test('a page that is offered a link gets the other ends of both channels, and both sides know its id', async () => {
  const [here, there] = [await page(one), await page(two)]
  const taken = await here.exchange.offer(two, 5, 7)
  if (typeof taken === 'string') throw new Error(taken)
  const [offer] = there.offers
  expect(offer).toMatchObject({ from: one, incarnation: 5, attempt: 7, token: taken.token })
  for (const end of ['control', 'bulk'] as const) {
    ports.push(taken.ends[end])
    const heard = new Promise((resolve) => {
      taken.ends[end].onmessage = ({ data }) => resolve(data)
    })
    offer?.ends[end].postMessage(end)
    expect(await heard).toBe(end)
  }
})

test('an offer to a page that is not there, or that refuses it, ends as `unknown`', async () => {
  const here = await page(one)
  await page(two, false)
  expect(await here.exchange.offer(two, 1, 1)).toBe('unknown')
  expect(await here.exchange.offer(three, 1, 1)).toBe('unknown')
  const left = await page(three)
  left.exchange.close()
  expect(await until(here.exchange.offer(three, 1, 1))).toBe('unknown')
})

test('without a SharedWorker or its file, every offer ends as `unknown`', async () => {
  isFileThere = false
  const here = await page(one)
  expect(await here.exchange.offer(two, 1, 1)).toBe('unknown')
  vi.stubGlobal('SharedWorker', undefined)
  const old = await page(two)
  expect(await old.exchange.offer(one, 1, 1)).toBe('unknown')
})

test('pages find each other again after the browser has ended the exchange', async () => {
  const [here, there] = [await page(one), await page(two)]
  for (const port of ports.splice(0)) port.close()
  await startExchange()
  expect(await until(here.exchange.offer(two, 1, 1))).toBe('silent')
  // Both pages ask from time to time whether it runs.
  for (let i = 0; i < 300; i++) {
    now += 50
    for (const each of open) each.ticked()
    if (i % 20 === 0) await new Promise((resolve) => setTimeout(resolve, 2))
  }
  expect(await until(here.exchange.offer(two, 1, 2))).toMatchObject({ token: there.offers[0]?.token })
})

/** Opens a page in WebKit, in whose browser the members `local` run. */
function webKitPage(replica: ReplicaId, local: readonly ReplicaId[]): ReturnType<typeof page> {
  const held = local.map((other) => ({ name: replicaLock({ ensemble, replica: other }) }))
  vi.stubGlobal('navigator', { userAgent: 'AppleWebKit/605.1.15', locks: { query: async () => ({ held }) } })
  return page(replica)
}

test('a page in WebKit starts no SharedWorker, not even for a member in another browser', async () => {
  const here = await webKitPage(one, [one, two])
  expect(await here.exchange.prepareFor(three)).toBe(false)
  expect(await here.exchange.offer(two, 1, 1)).toBe('unknown')
  expect(connections).toBe(0)
})

test('a page in WebKit enters the exchange once, for a tab that has no links by BroadcastChannel', async () => {
  const older = await page(two)
  const here = await webKitPage(one, [one, two])
  expect(await Promise.all([here.exchange.prepareFor(two), here.exchange.prepareFor(two)])).toEqual([true, true])
  expect(await here.exchange.prepareFor(two)).toBe(false)
  expect(connections).toBe(2)
  expect(await here.exchange.offer(two, 1, 1)).toMatchObject({ token: older.offers[0]?.token })
  expect(await older.exchange.offer(one, 1, 1)).toMatchObject({ token: here.offers[0]?.token })
})

test('a page in WebKit that is closed meanwhile does not enter the exchange', async () => {
  const here = await webKitPage(one, [one, two])
  const prepared = here.exchange.prepareFor(two)
  here.exchange.close()
  expect(await prepared).toBe(false)
  expect(connections).toBe(0)
})
