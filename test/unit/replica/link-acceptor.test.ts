import { MessageChannel, type MessagePort as NodePort } from 'node:worker_threads'
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import type { LinkBinding } from '../../../src/base/link.ts'
import { nodePlatform } from '../../../src/node/gateway/node-platform.ts'
import { LinkAcceptor, type LinkChannels } from '../../../src/replica/links/link-acceptor.ts'
import type { WorkerEvent } from '../../../src/replica/service/service-api.ts'
import type { Hello, PeerLink } from '../../../src/transport/peer-link.ts'
import { helloOf } from './tabs.ts'

const ports: NodePort[] = []
afterEach(() => {
  for (const port of ports.splice(0)) port.close()
})

const hello = (replica: number, more: Partial<Hello> = {}): Hello => ({ ...helloOf(replica as ReplicaId), ...more })

function acceptor(self: Hello, secret: ConstructorParameters<typeof LinkAcceptor>[4] = null) {
  const links: PeerLink[] = []
  const events: WorkerEvent[] = []
  const roundTrips: (number | null)[] = []
  const made = new LinkAcceptor(
    self,
    nodePlatform,
    (link) => links.push(link),
    (event) => (event.kind === 'linkProbed' ? roundTrips.push(event.roundTrip) : events.push(event)),
    secret,
  )
  const add = (peer: number, attempt: number, ends: Ends) =>
    made.add(peer as ReplicaId, attempt, ends as unknown as LinkChannels)
  const bind = (peer: number, attempt: number, binding: LinkBinding) => made.bind(peer as ReplicaId, attempt, binding)
  return { add, bind, links, events, roundTrips, kinds: () => events.map(({ kind }) => kind), marks: () => made.marks }
}

interface Ends {
  readonly control: NodePort
  readonly bulk: NodePort
}

function cable(): [Ends, Ends] {
  const [control, bulk] = [new MessageChannel(), new MessageChannel()]
  ports.push(control.port1, control.port2, bulk.port1, bulk.port2)
  return [
    { control: control.port1, bulk: bulk.port1 },
    { control: control.port2, bulk: bulk.port2 },
  ]
}

/** Leaves time for events that must not happen, and then waits until `check` passes. */
async function settled(check: () => void): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 60))
  await vi.waitFor(check, { timeout: 60_000 })
}

describe('a link acceptor', () => {
  it('opens links of two channels, and reports when they close', async () => {
    const [one, two] = [acceptor(hello(1)), acceptor(hello(2))]
    const [a, b] = cable()
    one.add(2, 7, a)
    two.add(1, 7, b)
    await settled(() => {
      expect(one.links.map(({ peer }) => peer)).toEqual([2])
      expect(two.links.map(({ peer }) => peer)).toEqual([1])
      expect(one.events).toEqual([{ kind: 'linkOpened', peer: 2, attempt: 7 }])
    })
    one.links[0]?.close('enough')
    await settled(() => {
      expect(one.events.at(-1)).toEqual({ kind: 'linkClosed', peer: 2, attempt: 7, refused: false, reason: 'enough' })
      expect(two.kinds()).toEqual(['linkOpened', 'linkClosed'])
    })
  })

  it('closes a link and an earlier handshake only when their replacement has opened, and probes that', async () => {
    const [one, two] = [acceptor(hello(1)), acceptor(hello(2))]
    const [old, fallback, next] = [cable(), cable(), cable()]
    one.add(2, 5, old[0])
    two.add(1, 5, old[1])
    one.add(2, 7, next[0])
    one.add(2, 6, fallback[0])
    await expect.poll(one.kinds).toEqual(['linkOpened'])
    const opened: number[] = []
    for (const link of one.links) link.onclose = () => opened.push(one.links.length)
    two.add(1, 7, next[1])
    await expect.poll(() => one.links.length).toBe(2)
    expect(one.events.flatMap((event) => (event.kind === 'linkClosed' ? event.attempt : []))).toEqual([5, 6])
    // The replica got the new link only after the old one had closed.
    expect(opened).toEqual([1])
    await expect.poll(() => one.roundTrips[0]).toBeTypeOf('number')
  })

  it('gives up at its deadline when the other side connects and sends nothing', async () => {
    // The deadline runs a thousand times faster. It is a signal of the platform, which does not
    // follow the fake clock of a test.
    const timeout = AbortSignal.timeout.bind(AbortSignal)
    const hurried = vi.spyOn(AbortSignal, 'timeout').mockImplementation((ms) => timeout(ms / 1000))
    const one = acceptor(hello(1))
    one.add(2, 7, cable()[0])
    hurried.mockRestore()
    await expect.poll(() => one.kinds()).toEqual(['linkClosed'])
    expect(one.links).toEqual([])
  })

  it('waits, if there is a secret, for the fingerprints of the connection that belongs to this attempt', async () => {
    const secret = {
      key: new Uint8Array(32).fill(1),
      entropy: (length: number) => crypto.getRandomValues(new Uint8Array(length)),
    }
    const [one, two] = [acceptor(hello(1), secret), acceptor(hello(2), secret)]
    const [a, b] = cable()
    one.add(2, 7, a)
    two.add(1, 7, b)
    two.bind(1, 7, { dialed: false, mine: 'sha-256 BB', theirs: 'sha-256 AA' })
    // Fingerprints of an earlier attempt, over another connection, that arrive late.
    one.bind(2, 6, { dialed: true, mine: 'sha-256 AA', theirs: 'sha-256 EE' })
    await settled(() => {
      expect([one.kinds(), two.kinds()]).toEqual([[], []])
    })
    one.bind(2, 7, { dialed: true, mine: 'sha-256 AA', theirs: 'sha-256 BB' })
    await settled(() => {
      expect([one.kinds(), two.kinds()]).toEqual([['linkOpened'], ['linkOpened']])
    })
  })

  it('counts peers that claim the id of another replica, and peers that it refuses', async () => {
    const [one, two] = [acceptor(hello(1)), acceptor(hello(2))]
    const [a, b] = cable()
    one.add(3, 7, a)
    two.add(1, 7, b)
    await settled(() => {
      expect(one.links).toEqual([])
      expect(one.events).toContainEqual(expect.objectContaining({ kind: 'notice', code: 'BadPeer', peer: 3 }))
    })
    const [c, d] = cable()
    const stranger = acceptor(hello(4, { ensemble: 'b'.repeat(32) as EnsembleId }))
    one.add(4, 8, c)
    stranger.add(1, 8, d)
    await settled(() => {
      expect(one.marks()).toEqual({ 'greeted-as-another': 1, 'greeting-refused-EnsembleMismatch': 1 })
      expect(stranger.marks()).toEqual({ 'greeting-refused-EnsembleMismatch': 1 })
    })
  })

  it('closes both channels of a link when either of them ends', async () => {
    const [one, two] = [acceptor(hello(1)), acceptor(hello(2))]
    const [a, b] = cable()
    one.add(2, 7, a)
    two.add(1, 7, b)
    await settled(() => {
      expect([one.kinds(), two.kinds()]).toEqual([['linkOpened'], ['linkOpened']])
    })
    // Over a port a string is the reason why it was closed.
    b.bulk.postMessage('torn')
    await settled(() => {
      expect(one.events.at(-1)).toMatchObject({ kind: 'linkClosed', attempt: 7, reason: 'torn' })
      expect(two.events.at(-1)).toMatchObject({ kind: 'linkClosed', attempt: 7, reason: 'torn' })
    })
  })

  it.each([
    ['EnsembleMismatch', hello(2, { ensemble: 'b'.repeat(32) as EnsembleId })],
    ['Incompatible', hello(2, { version: 9 })],
  ])('reports %s on both sides, as a refusal', async (code, other) => {
    const [one, two] = [acceptor(hello(1)), acceptor(other)]
    const [a, b] = cable()
    one.add(2, 1, a)
    two.add(1, 1, b)
    await settled(() => {
      for (const side of [one, two]) {
        expect(side.links).toEqual([])
        expect(side.kinds()).toEqual(['linkClosed', 'notice'])
        expect(side.events[0]).toMatchObject({ refused: true })
        expect(side.events[1]).toMatchObject({ code })
      }
    })
  })

  it('closes a link to another replica than the expected one', async () => {
    const [one, two] = [acceptor(hello(1)), acceptor(hello(3))]
    const [a, b] = cable()
    one.add(2, 1, a)
    two.add(1, 1, b)
    await settled(() => {
      expect(one.links).toEqual([])
      expect(one.kinds().sort()).toEqual(['linkClosed', 'notice'])
      expect(one.events.find(({ kind }) => kind === 'notice')).toMatchObject({ code: 'BadPeer', peer: 2 })
      expect(two.kinds().at(-1)).toBe('linkClosed')
    })
  })

  it('closes a link of an earlier incarnation', async () => {
    const one = acceptor(hello(1))
    const [a, b] = cable()
    one.add(2, 1, a)
    acceptor(hello(2, { incarnation: 5 })).add(1, 1, b)
    await settled(() => {
      expect(one.links).toHaveLength(1)
    })
    const [c, d] = cable()
    const ghost = acceptor(hello(2, { incarnation: 4 }))
    one.add(2, 2, c)
    ghost.add(1, 2, d)
    await settled(() => {
      expect(one.links).toHaveLength(1)
      expect(one.events.at(-1)).toMatchObject({ kind: 'linkClosed', attempt: 2 })
    })
  })

  it('closes on garbage instead of a hello, which does not count as a refusal', async () => {
    const one = acceptor(hello(1))
    const [a, b] = cable()
    one.add(2, 1, a)
    const garbage = new Uint8Array([255, 1, 2, 3]).buffer
    b.control.postMessage(garbage, [garbage])
    await settled(() => {
      expect(one.events).toEqual([expect.objectContaining({ kind: 'linkClosed', refused: false })])
    })
  })
})
