import { expect, it, onTestFinished } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { BroadcastExchange, type BroadcastOffer } from '../../../src/mesh/broadcast-exchange.ts'
import { Mesh } from '../../../src/mesh/mesh.ts'
import type { Exchange, PortOffer, Taken } from '../../../src/mesh/port-exchange.ts'
import type { Signal } from '../../../src/signaling/signal.ts'

const ensemble = crypto.randomUUID().replaceAll('-', '') as EnsembleId
const [small, self] = [1, 2] as [ReplicaId, ReplicaId]
const head = { ensemble, from: small, incarnation: 1 }

/** The page of `self`, which dials `small`. `answer`: the result of its offers. */
async function page(answer: Taken = 'unknown', { webRtc = true, entersLate = false } = {}) {
  const done: string[] = []
  const bindings: { mine: string; theirs: string }[] = []
  const prepared: ReplicaId[] = []
  const sent: Signal[] = []
  let hear: (signal: Signal) => void = () => undefined
  const clock = { now: 0 }
  const exchange: Exchange = {
    onoffer: null,
    enter: async () => void done.push('entered'),
    offer: async (to, _, attempt) => {
      done.push(`offered to ${to}`)
      attempts.push(attempt)
      return answer
    },
    prepareFor: async (peer) => {
      prepared.push(peer)
      await new Promise((resolve) => setImmediate(resolve))
      return entersLate
    },
    ticked: () => undefined,
    close: () => void done.push('left'),
  }
  const attempts: number[] = []
  const mesh = new Mesh(
    {
      topic: 't',
      ensemble,
      self,
      incarnation: 1,
      iceServers: () => [],
      exchange,
      signaling: {
        join: async (_, onSignal) => {
          hear = onSignal
        },
        send: (signal) => void sent.push(signal),
        prepare: async () => undefined,
        leave: () => undefined,
      },
      openConnection: webRtc
        ? (initiator) => {
            done.push(initiator ? 'dialed' : 'accepted')
            return { signal: () => undefined, close: () => undefined }
          }
        : null,
      now: () => clock.now,
      random: () => 0.5,
    },
    {
      addLink: async (peer) => void done.push(`link to ${peer}`),
      dropLink: (peer) => void done.push(`dropped ${peer}`),
      bindLink: (_, __, binding) => void bindings.push(binding),
      signalled: () => undefined,
      otherEnsemble: () => undefined,
      notice: (_, message) => void done.push(message),
    },
  )
  onTestFinished(() => mesh.close())
  await mesh.join()
  const heard = async (signal: Signal): Promise<void> => {
    hear(signal)
    await new Promise((resolve) => setImmediate(resolve))
  }
  return { mesh, exchange, clock, done, attempts, bindings, prepared, sent, heard }
}

const offerOf = (from: ReplicaId, attempt: number): PortOffer => {
  const [control, bulk] = [new MessageChannel().port1, new MessageChannel().port1]
  return { from, incarnation: 1, attempt, token: 'link 1', ends: { control, bulk } }
}

it('a page of this browser gets a link by ports, without a connection, and both sides give it the same id', async () => {
  const { ends, token } = offerOf(self, 1)
  const { mesh, done, attempts, bindings, heard } = await page({ ends, token })
  await heard({ ...head, kind: 'announce' })
  expect(done).toEqual(['entered', 'offered to 1', 'link to 1'])
  const other = await page()
  expect(other.exchange.onoffer?.(offerOf(3 as ReplicaId, 7))).toBe(true)
  expect(other.done).toEqual(['entered', 'link to 3'])
  expect([bindings[0]?.mine, bindings[0]?.theirs]).toEqual([other.bindings[0]?.theirs, other.bindings[0]?.mine])
  mesh.linkOpened(small, attempts[0] as number)
  mesh.close()
  expect(done.slice(3)).toEqual(['dropped 1', 'left'])
})

it('if the exchange does not know the other page, the same attempt goes over the network', async () => {
  const { done, heard } = await page('unknown')
  await heard({ ...head, kind: 'announce' })
  expect(done).toEqual(['entered', 'offered to 1', 'dialed'])
})

it('an offer without an answer ends its attempt, because the other side may have taken it; the next attempt goes over the network', async () => {
  const { mesh, clock, done, heard } = await page('silent')
  await heard({ ...head, kind: 'announce' })
  expect(done).toEqual(['entered', 'offered to 1'])
  clock.now = 1000
  mesh.ticked()
  expect(done).toEqual(['entered', 'offered to 1', 'dialed'])
})

/** Enters another page of this browser, and resolves when the mesh has answered it. */
async function sibling(from: ReplicaId, incarnation = 1) {
  const exchange = new BroadcastExchange()
  onTestFinished(() => exchange.close())
  const offers: BroadcastOffer[] = []
  await new Promise((found) =>
    exchange.enter(ensemble, { from, incarnation }, { found, offered: (offer) => offers.push(offer) }),
  )
  return { exchange, offers }
}

it.each(['unknown', 'silent'] as const)(
  'a page of this browser is linked by BroadcastChannel after %s',
  async (answer) => {
    const { mesh, clock, done, bindings, heard } = await page(answer)
    const { offers } = await sibling(small)
    await heard({ ...head, kind: 'announce' })
    clock.now = 1000
    mesh.ticked()
    expect(done).toEqual(['entered', 'offered to 1', 'link to 1'])
    await expect.poll(() => offers.map(({ token }) => `${token} dialer`)).toEqual([bindings[0]?.mine])
  },
)

it('an offer of a BroadcastChannel is accepted', async () => {
  const { bindings } = await page()
  const token = (await sibling(3 as ReplicaId)).exchange.offer(self, 1, 7)
  await expect.poll(() => bindings).toMatchObject([{ theirs: `${token} dialer` }])
})

it('an attempt over the network is given up when its member turns out to be in this browser', async () => {
  const { mesh, clock, done, heard } = await page()
  await heard({ ...head, kind: 'announce' })
  await sibling(small)
  clock.now = 1000
  mesh.ticked()
  await expect.poll(() => done).toEqual(['entered', 'offered to 1', 'dialed', 'offered to 1', 'link to 1'])
})

it('a replica that an older release has taken over is dialed over the network', async () => {
  const { done, heard } = await page()
  await sibling(small)
  await heard({ ...head, incarnation: 2, kind: 'announce' })
  expect(done).toEqual(['entered', 'offered to 1', 'dialed'])
})

it('the exchange is prepared only for members that no BroadcastChannel reaches', async () => {
  const { prepared, heard } = await page()
  await sibling(small)
  await heard({ ...head, kind: 'announce' })
  expect(prepared).toEqual([])
  await heard({ ...head, incarnation: 2, kind: 'announce' })
  await heard({ ...head, from: 3 as ReplicaId, kind: 'here', to: self })
  expect(prepared).toEqual([small, 3])
})

it('the exchange is not prepared for a page of this release whose announcement overtakes its entry', async () => {
  const { prepared, sent, heard } = await page()
  await heard({ ...head, kind: 'announce', broadcasts: true })
  expect(prepared).toEqual([])
  expect(sent.slice(0, 2)).toMatchObject([
    { kind: 'announce', broadcasts: true },
    { kind: 'here', broadcasts: true },
  ])
})

it('an evicted page that wakes does not hide its successor', async () => {
  const { done, prepared, heard } = await page()
  // Each one closes its channel, so that only the page can answer the next entry.
  for (const incarnation of [2, 1]) (await sibling(small, incarnation)).exchange.close()
  await heard({ ...head, incarnation: 2, kind: 'announce' })
  expect(done).toEqual(['entered', 'offered to 1', 'link to 1'])
  await heard({ ...head, incarnation: 1, kind: 'announce' })
  expect(prepared).toEqual([])
})

it('a page that enters the exchange for a tab of 0.7 dials it again, and offers ports', async () => {
  const { mesh, clock, done, heard } = await page('unknown', { entersLate: true })
  await heard({ ...head, kind: 'announce' })
  expect(done).toEqual(['entered', 'offered to 1', 'dialed'])
  await expect.poll(() => mesh.status().linkCount).toBe(0)
  clock.now = 1000
  mesh.ticked()
  expect(done.slice(3)).toEqual(['offered to 1'])
})

it('a page that enters the exchange for a tab of 0.7 makes that tab dial again', async () => {
  const { sent, heard } = await page('unknown', { entersLate: true })
  await heard({ ...head, from: 3 as ReplicaId, kind: 'here', to: self })
  await expect.poll(() => sent.at(-1)).toMatchObject({ kind: 'full', to: 3 })
})

it('an offer is refused if this page has to dial, if a newer one was taken, and after this page was left', async () => {
  const { mesh, exchange } = await page()
  expect(exchange.onoffer?.(offerOf(small, 7))).toBe(false)
  const three = 3 as ReplicaId
  expect(exchange.onoffer?.(offerOf(three, 7))).toBe(true)
  expect(exchange.onoffer?.(offerOf(three, 6))).toBe(false)
  mesh.leave()
  expect(exchange.onoffer?.(offerOf(three, 8))).toBe(false)
})

it.each(['unknown', 'silent'] as const)(
  'without WebRTC only the exchange is tried, again and again: %s',
  async (answer) => {
    const { mesh, clock, done, heard } = await page(answer, { webRtc: false })
    await heard({ ...head, kind: 'announce' })
    for (let i = 0; i < 1200; i++) {
      clock.now += 250
      mesh.ticked()
      await heard({ ...head, kind: 'here', to: self })
    }
    expect(done.length).toBeGreaterThan(10)
    expect(new Set(done)).toEqual(new Set(['entered', 'offered to 1']))
  },
)
