import { describe, expect, it } from 'vitest'
import type { EnsembleId, LinkId, ReplicaId } from '../../../src/base/ids.ts'
import type { LinkBinding } from '../../../src/base/link.ts'
import { encodeGreeting, type Greeting } from '../../../src/transport/hello.ts'
import { type LinkSecret, linkProof, PROOF_BYTES } from '../../../src/transport/link-proof.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import type { Hello } from '../../../src/transport/peer-link.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'

const hello = (replica: number): Hello => ({
  ensemble: 'a'.repeat(32) as EnsembleId,
  replica: replica as ReplicaId,
  incarnation: 3,
  version: 10,
  browser: 'b',
  build: 'test',
})
const dialer: LinkBinding = { dialed: true, mine: 'sha-256 AA', theirs: 'sha-256 BB' }
const other: LinkBinding = { dialed: false, mine: 'sha-256 BB', theirs: 'sha-256 AA' }
const bytes = (fill: number) => new Uint8Array(PROOF_BYTES).fill(fill)
const secret = (key: number, nonce: number, binding: LinkBinding | Promise<LinkBinding>): LinkSecret => ({
  key: bytes(key),
  nonce: bytes(nonce),
  binding: Promise.resolve(binding),
})
const linkId = 1 as LinkId
const frame = (greeting: Greeting) => {
  const message = encodeGreeting(greeting)
  return new Uint8Array([0, 0, message.length >> 8, message.length & 0xff, ...message])
}

async function outcome(one: LinkSecret | null, two: LinkSecret | null): Promise<string[]> {
  const [a, b] = memoryLinkPair()
  const both = await Promise.allSettled([
    openPeerLink(a, hello(1), { linkId, ...(one === null ? {} : { secret: one }) }),
    openPeerLink(b, hello(2), { linkId, ...(two === null ? {} : { secret: two }) }),
  ])
  return both.map((side) => (side.status === 'rejected' ? side.reason.code : `to ${side.value.peer}`))
}

describe('a link with a secret', () => {
  it('opens between two replicas that know the secret, if both see the same connection', async () => {
    expect(await outcome(secret(1, 2, dialer), secret(1, 3, other))).toEqual(['to 2', 'to 1'])
  })

  it('waits until the fingerprints of the connection are known', async () => {
    const late = new Promise<LinkBinding>((resolve) => setTimeout(() => resolve(other), 20))
    expect(await outcome(secret(1, 2, dialer), secret(1, 3, late))).toEqual(['to 2', 'to 1'])
  })

  it.each([
    ['another secret', secret(9, 3, other)],
    ['no secret', null],
    ['one side has another certificate', secret(1, 3, { ...other, mine: 'sha-256 CC' })],
    ['one side sees another certificate of the other side', secret(1, 3, { ...other, theirs: 'sha-256 CC' })],
    ['both claim to have dialed', secret(1, 3, { ...other, dialed: true })],
  ])('is refused on both sides: %s', async (_, peer) => {
    expect(await outcome(secret(1, 2, dialer), peer)).toEqual(['WrongSecret', 'WrongSecret'])
    expect(await outcome(peer, secret(1, 2, dialer))).toEqual(['WrongSecret', 'WrongSecret'])
  })

  it('is refused to a peer that only sends back what it receives', async () => {
    const [a, b] = memoryLinkPair()
    b.onframe = (frame) => b.send(frame)
    await expect(openPeerLink(a, hello(1), { linkId, secret: secret(1, 2, dialer) })).rejects.toMatchObject({
      code: 'WrongSecret',
    })
  })

  it('is refused to a peer that sends a hello without a proof, with or without a challenge', async () => {
    const [challenge, greeting, accept] = [
      frame({ kind: 'challenge', nonce: bytes(3) }),
      frame({ kind: 'hello', hello: hello(2) }),
      frame({ kind: 'accept' }),
    ] as const
    for (const frames of [
      [greeting, accept],
      [challenge, greeting, accept],
    ]) {
      const [a, b] = memoryLinkPair()
      const opening = openPeerLink(a, hello(1), { linkId, secret: secret(1, 2, dialer) })
      for (const one of frames) b.send(one)
      await expect(opening).rejects.toMatchObject({ code: 'WrongSecret' })
    }
  })

  it('is closed if the peer sends a greeting out of turn, twice, or of another size', async () => {
    const challenge = frame({ kind: 'challenge', nonce: bytes(3) })
    const proof = frame({ kind: 'proof', mac: bytes(0) })
    for (const [why, ...frames] of [
      ['a proof out of turn', proof],
      ['a proof out of turn', challenge, proof, proof],
      ['a second challenge', challenge, challenge],
      ['31 bytes instead of 32', frame({ kind: 'challenge', nonce: new Uint8Array(31) })],
      ['too large', frame({ kind: 'challenge', nonce: new Uint8Array(9000) })],
      ['accepted before hello', frame({ kind: 'accept' })],
    ] as const) {
      const [a, b] = memoryLinkPair()
      const never = new Promise<LinkBinding>(() => {})
      const opening = openPeerLink(a, hello(1), { linkId, secret: { ...secret(1, 2, dialer), binding: never } })
      for (const one of frames) b.send(one)
      await expect(opening).rejects.toMatchObject({ code: 'ConnectionLoss', message: expect.stringContaining(why) })
    }
  })
})

const proves = async (mac: Uint8Array, ...terms: Parameters<typeof linkProof>): Promise<boolean> =>
  Buffer.from(mac).equals(await linkProof(...terms))

it('a proof is valid only for one key, side, connection and pair of nonces', async () => {
  const text = fc.string({ maxLength: 8 })
  const terms = fc.record({
    key: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    mine: text,
    theirs: text,
    a: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    b: fc.uint8Array({ minLength: 32, maxLength: 32 }),
  })
  await fc.assert(
    fc.property(terms, async ({ key, mine, theirs, a, b }) => {
      const binding = { dialed: true, mine, theirs }
      const seen = { dialed: false, mine: theirs, theirs: mine }
      const mac = await linkProof(key, 'us', binding, { mine: a, theirs: b })
      expect(await proves(mac, key, 'them', seen, { mine: b, theirs: a })).toBe(true)
      expect(await proves(mac, key, 'them', binding, { mine: a, theirs: b })).toBe(false)
      const [x, y] = [a, b].map((nonce) => nonce.map((byte) => byte ^ 1)) as [Uint8Array, Uint8Array]
      expect(await proves(mac, key, 'them', seen, { mine: y, theirs: a })).toBe(false)
      expect(await proves(mac, key, 'them', seen, { mine: b, theirs: x })).toBe(false)
      const otherKey = key.map((byte) => byte ^ 1)
      expect(await proves(mac, otherKey, 'them', seen, { mine: b, theirs: a })).toBe(false)
      for (const another of [
        { ...seen, mine: `${theirs}!` },
        { ...seen, theirs: `${mine}!` },
      ])
        expect(await proves(mac, key, 'them', another, { mine: b, theirs: a })).toBe(false)
    }),
  )
})
