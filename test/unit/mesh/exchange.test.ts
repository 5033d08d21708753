import { expect, it, onTestFinished } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { BroadcastExchange, type BroadcastOffer } from '../../../src/mesh/broadcast-exchange.ts'
import { Mesh } from '../../../src/mesh/mesh.ts'
import type { Signal } from '../../../src/signaling/signal.ts'

const ensemble = crypto.randomUUID().replaceAll('-', '') as EnsembleId
const [small, self] = [1, 2] as [ReplicaId, ReplicaId]
const head = { ensemble, from: small, incarnation: 1 }

/** The page of `self`, which dials `small`. */
async function page({ webRtc = true } = {}) {
  const done: string[] = []
  const bindings: { mine: string; theirs: string }[] = []
  let hear: (signal: Signal) => void = () => undefined
  const clock = { now: 0 }
  const attempts: number[] = []
  const steps: unknown[] = []
  const mesh = new Mesh(
    {
      topic: 't',
      ensemble,
      self,
      incarnation: 1,
      iceServers: () => [],
      linksTabs: true,
      signaling: {
        join: async (_, onSignal) => {
          hear = onSignal
        },
        send: () => undefined,
        prepare: async () => undefined,
        leave: () => undefined,
      },
      openConnection: webRtc
        ? (initiator) => {
            done.push(initiator ? 'dialed' : 'accepted')
            return { signal: (step) => void steps.push(step), close: () => undefined }
          }
        : null,
      now: () => clock.now,
      random: () => 0.5,
    },
    {
      addLink: async (peer, attempt) => {
        attempts.push(attempt)
        done.push(`link to ${peer}`)
      },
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
  return { mesh, clock, done, attempts, bindings, steps, heard }
}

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

it('a page of this browser is linked without a connection, and both sides know the token', async () => {
  const { mesh, done, attempts, bindings, heard } = await page()
  const { offers } = await sibling(small)
  await heard({ ...head, kind: 'announce' })
  await expect.poll(() => offers.map(({ token }) => `${token} dialer`)).toEqual([bindings[0]?.mine])
  mesh.linkOpened(small, attempts[0] as number)
  mesh.close()
  expect(done).toEqual(['link to 1', 'dropped 1'])
})

it('an offer is accepted, unless this page has to dial, or has taken a newer one', async () => {
  const { done, bindings } = await page()
  const [below, above] = [await sibling(small), await sibling(3 as ReplicaId)]
  // The first answer may come from the other sibling, so wait until this page is known.
  await expect.poll(() => below.exchange.offer(self, 1, 7)).not.toBeNull()
  await expect.poll(() => above.exchange.offer(self, 1, 7)).not.toBeNull()
  above.exchange.offer(self, 1, 6)
  const token = above.exchange.offer(self, 1, 8)
  await expect.poll(() => bindings.at(-1)).toMatchObject({ theirs: `${token} dialer` })
  expect(done.filter((one) => one.startsWith('link'))).toEqual(['link to 3', 'link to 3'])
})

it('an attempt over the network is given up when its member turns out to be in this browser', async () => {
  const { mesh, clock, done, heard } = await page()
  await heard({ ...head, kind: 'announce' })
  await sibling(small)
  clock.now = 1000
  mesh.ticked()
  await expect.poll(() => done).toEqual(['dialed', 'link to 1'])
})

it('an evicted page that wakes does not hide its successor', async () => {
  const { done, heard } = await page()
  // Each one closes its channel, so that only the page can answer the next entry.
  for (const incarnation of [2, 1]) (await sibling(small, incarnation)).exchange.close()
  await heard({ ...head, incarnation: 2, kind: 'announce' })
  expect(done).toEqual(['link to 1'])
})

it('without WebRTC, a page is linked however late it enters', async () => {
  const { mesh, clock, done, heard } = await page({ webRtc: false })
  const pass = async (ticks: number): Promise<void> => {
    for (let i = 0; i < ticks && done.length === 0; i++) {
      clock.now += 250
      mesh.ticked()
      await heard({ ...head, kind: 'here', to: self })
    }
  }
  await pass(1200)
  expect(done).toEqual([])
  await sibling(small)
  await pass(1200)
  expect(done).toEqual(['link to 1'])
})

it('an evicted page that wakes ignores the offers to its successor', async () => {
  await page()
  const [former, successor, dialer] = [await sibling(small), await sibling(small, 2), await sibling(3 as ReplicaId)]
  await expect.poll(() => dialer.exchange.offer(small, 2, 1)).not.toBeNull()
  await expect.poll(() => successor.offers).toHaveLength(1)
  // Messages arrive in order, so a page that is found later has received that offer.
  const next = await sibling(4 as ReplicaId)
  await expect.poll(() => former.exchange.offer(4 as ReplicaId, 1, 1)).not.toBeNull()
  await expect.poll(() => next.offers).toHaveLength(1)
  expect(former.offers).toEqual([])
})

it('a negotiation ignores the steps of an evicted page that wakes', async () => {
  const { steps, heard } = await page()
  const step = (incarnation: number): Promise<void> => {
    const data = { type: 'offer', sdp: `from ${incarnation}` } as const
    return heard({ ensemble, from: 3 as ReplicaId, incarnation, kind: 'signal', to: self, attempt: 1, data })
  }
  await step(2)
  await step(1)
  expect(steps).toEqual([{ type: 'offer', sdp: 'from 2' }])
})
