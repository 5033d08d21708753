import { describe, expect, it } from 'vitest'
import type { LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { Introducer } from '../../../src/replica/links/introducer.ts'
import { decodeIntroduction, encodeIntroduction, isIntroduction } from '../../../src/transport/introduction.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import type { IntroducingLink } from '../../../src/transport/peer-link.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'
import { helloOf } from './tabs.ts'

interface Member {
  readonly id: ReplicaId
  readonly introducer: Introducer
  readonly received: string[]
}
let now = 0
const member = (id: number): Member => {
  const received: string[] = []
  const introducer = new Introducer(
    id as ReplicaId,
    () => now,
    (text) => received.push(text),
  )
  return { id: id as ReplicaId, introducer, received }
}
/** Opens a real peer link over a pipe in memory. */
async function link(a: Member, b: Member): Promise<IntroducingLink> {
  const [near, far] = memoryLinkPair()
  const [one, two] = await Promise.all([
    openPeerLink(near, helloOf(a.id), { linkId: 1 as LinkId }),
    openPeerLink(far, helloOf(b.id), { linkId: 1 as LinkId }),
  ])
  a.introducer.linkOpened(one)
  b.introducer.linkOpened(two)
  return one
}
const settled = () => new Promise((resolve) => setTimeout(resolve, 20))

describe('a member', () => {
  it('introduces a new member and its own neighbours to each other, but no further', async () => {
    const [newcomer, friend, far, farther] = [member(1), member(2), member(3), member(4)]
    await link(newcomer, friend)
    await link(friend, far)
    await link(far, farther)
    newcomer.introducer.say(null, 'announce')
    await settled()
    expect([newcomer, friend, far, farther].map(({ received }) => received)).toEqual([
      [],
      ['announce'],
      ['announce'],
      [],
    ])
    far.introducer.say(newcomer.id, 'here')
    await settled()
    expect(newcomer.received).toEqual(['here'])
    newcomer.introducer.say(far.id, 'offer')
    await settled()
    expect([friend.received, far.received]).toEqual([['announce'], ['announce', 'offer']])
  })

  it('sends a message directly if its receiver is a neighbour', async () => {
    const [a, b, c] = [member(1), member(2), member(3)]
    await link(a, c)
    await link(a, b)
    a.introducer.say(c.id, 'hello')
    await settled()
    expect([b.received, c.received]).toEqual([[], ['hello']])
  })

  it('sends a message via another member if the direct link has closed, and tolerates having no link', async () => {
    const [a, b, c] = [member(1), member(2), member(3)]
    const first = await link(a, b)
    await link(a, c)
    await link(b, c)
    first.close('enough')
    a.introducer.say(b.id, 'x')
    member(9).introducer.say(null, 'x')
    await settled()
    expect([b.received, c.received]).toEqual([['x'], []])
  })

  it('forwards a limited number of messages per second for one member', async () => {
    const [loud, friend, other] = [member(1), member(2), member(3)]
    await link(loud, friend)
    await link(friend, other)
    for (let i = 0; i < 1000; i++) loud.introducer.say(null, `${i}`)
    await settled()
    // 400 at once, and 40 more each second.
    expect([friend.received.length, other.received.length]).toEqual([1000, 400])
    now += 1000
    for (let i = 0; i < 100; i++) loud.introducer.say(null, `${i}`)
    await settled()
    expect(other.received.length).toBe(440)
  })
})

describe('an introduction', () => {
  const one = { from: 7 as ReplicaId, to: 9 as ReplicaId, forward: true, text: 'ü' }

  it('is decoded as it was encoded', () => {
    for (const each of [one, { ...one, to: null, forward: false }]) {
      expect(isIntroduction(encodeIntroduction(each))).toBe(true)
      expect(decodeIntroduction(encodeIntroduction(each))).toEqual(each)
    }
  })

  it('is refused when it is truncated, too long, or has no sender', () => {
    const bytes = encodeIntroduction(one)
    for (let length = 0; length < bytes.length; length++)
      expect(() => decodeIntroduction(bytes.subarray(0, length))).toThrow()
    for (const bad of [
      { ...one, text: 'x'.repeat(65_537) },
      { ...one, text: 'x'.repeat(200_000) },
      { ...one, from: 0 as ReplicaId },
      { ...one, to: -1 as ReplicaId },
    ])
      expect(() => decodeIntroduction(encodeIntroduction(bad))).toThrow()
    expect(() => decodeIntroduction(new Uint8Array([...bytes, 0]))).toThrow()
  })
})
