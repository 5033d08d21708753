import { describe, expect, it } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { type InvitationOptions, invite as inviteBy, joining } from '../../../src/keeper/joining/invitation.ts'
import { invitationLink, readInvitation, writeInvitation } from '../../../src/keeper/joining/invitation-text.ts'
import type { KeeperParts } from '../../../src/keeper/parts.ts'
import { fc } from '../../fixtures/fast-check.ts'

const invite = (
  backend: Pick<KeeperParts['backend'], 'invitation'>,
  options: InvitationOptions,
  device?: string,
  signaling?: readonly string[],
) => inviteBy({ backend, options: { device, signaling } } as KeeperParts, options)

const id = '0123456789abcdef'.repeat(2) as EnsembleId
const invitation = {
  ensemble: 'e',
  id,
  role: 'member' as const,
  secret: new Uint8Array(32).fill(255),
  signaling: ['wss://example.org/'],
}

describe('an invitation', () => {
  it('can be read from its text and from a link', async () => {
    const some = fc.record({
      ensemble: fc.string({ unit: 'grapheme', minLength: 1, maxLength: 40 }),
      id: fc.constant(id),
      role: fc.constantFrom('member' as const, 'client' as const),
      secret: fc.option(fc.uint8Array({ minLength: 16, maxLength: 64 })),
      signaling: fc.array(fc.webUrl(), { maxLength: 3 }),
    })
    await fc.assert(
      fc.property(some, (one) => {
        const word = writeInvitation(one)
        expect(word).toMatch(/^tk1-[\w-]+$/)
        expect(readInvitation(word)).toEqual(one)
        expect(readInvitation(invitationLink('https://example.org/page?x=1#tab=2', word))).toEqual(one)
      }),
    )
  })

  it('keeps the rest of the link, and is not sent to servers', () => {
    const link = new URL(invitationLink('https://example.org/page?x=1#tab=2', writeInvitation(invitation)))
    expect([link.pathname, link.search]).toEqual(['/page', '?x=1'])
    expect(new URLSearchParams(link.hash.slice(1)).get('tab')).toBe('2')
  })

  it.each([
    ['', '#tabkeeper=NEW'],
    ['#tab=2', '#tab=2&tabkeeper=NEW'],
    ['#tabkeeper=tk1-old&tab=2', '#tab=2&tabkeeper=NEW'],
    ['#tab=a%20b/c&tabkeeper=tk1-old', '#tab=a%20b/c&tabkeeper=NEW'],
    // The router of such a page ends the route at a `?`.
    ['#/board/7', '#/board/7?tabkeeper=NEW'],
    ['#!/board/7?x=1', '#!/board/7?x=1&tabkeeper=NEW'],
    ['#/find?q=what?', '#/find?q=what?&tabkeeper=NEW'],
    ['#a&tabkeeper=tk1-old&tabkeeper=tk1-older', '#a&tabkeeper=NEW'],
    ['#/board/7?tabkeeper=tk1-old', '#/board/7?tabkeeper=NEW'],
    ['#/board/7?tabkeeper=tk1-old&x=1', '#/board/7?x=1&tabkeeper=NEW'],
  ])('is appended to the existing fragment of the URL: %s', (before, after) => {
    const word = writeInvitation(invitation)
    const link = invitationLink(`https://example.org/${before}`, word)
    expect(link).toBe(`https://example.org/${after.replace('NEW', word)}`)
    expect(readInvitation(link)).toEqual(invitation)
  })

  it('needs a complete address for a link', () => {
    expect(() => invitationLink('/page', 'tk1-')).toThrow(
      expect.objectContaining({ code: 'BadArguments', path: 'page' }),
    )
  })

  it('is refused if it is truncated or is not an invitation', () => {
    const word = writeInvitation(invitation)
    const bad = ['', 'tk1-', 'tk2-abc', word.slice(0, -4), 'https://example.org/', `${word}`.repeat(99), 7, null]
    for (const one of [...bad, writeInvitation({ ...invitation, id: 'x' as EnsembleId })])
      expect(() => readInvitation(one as string)).toThrow(
        expect.objectContaining({ code: 'BadArguments', path: 'invitation' }),
      )
  })
})

it('a page joins with the settings of the invitation, but prefers its own signaling servers', async () => {
  const secret = new Uint8Array(32).fill(7)
  const signaling = ['wss://one.example.org/']
  const about = { ensemble: 'plans', id: 'ab'.repeat(16) as EnsembleId, secret, signaling }
  const member = writeInvitation({ ...about, role: 'member' })
  const options = { ensemble: 'plans', join: about.id, create: 'never', role: 'member', secret, signaling }
  expect(await joining(member, {})).toMatchObject(options)
  const own = ['wss://two.example.org/']
  expect(await joining(member, { signaling: own, device: 'a phone' })).toMatchObject({
    signaling: own,
    device: 'a phone',
  })
  const memberKey = new Uint8Array(65).fill(4)
  const client = await joining(writeInvitation({ ...about, role: 'client', memberKey }), {})
  expect(client).toMatchObject({ role: 'client', clientKey: { shared: secret, member: memberKey }, join: about.id })
})

it('an invitation without signaling names the device that made it, and others do not', async () => {
  const about = { ensemble: 'plans', id: 'ab'.repeat(16) as EnsembleId, role: 'member' as const, secret: null }
  const invitationOf = async (signaling: readonly string[]) =>
    readInvitation(await invite({ invitation: async () => ({ ...about, signaling }) }, {}, "Ann's laptop", signaling))
  expect(await invitationOf([])).toEqual({ ...about, signaling: [], device: "Ann's laptop" })
  expect(await invitationOf(['wss://a.example.org/'])).toEqual({ ...about, signaling: ['wss://a.example.org/'] })
})

it('an invitation for a client can point to a gateway, and then contains no key of the ensemble', async () => {
  const id = 'ab'.repeat(16) as EnsembleId
  const secret = new Uint8Array(32).fill(7)
  const backend = {
    invitation: async (role: 'member' | 'client') => ({
      ensemble: 'plans',
      id,
      role,
      secret,
      signaling: ['wss://one.example.org/'],
    }),
  }
  const server = 'wss://app.example.org/gateway?token=t'
  const text = await invite(backend, { role: 'client', server }, "Ann's laptop")
  expect(readInvitation(text)).toEqual({ ensemble: 'plans', id, role: 'client', secret: null, signaling: [], server })
  const options = await joining(text, { sessionTimeout: 5000 })
  expect(options).toMatchObject({ ensemble: 'plans', role: 'client', server, sessionTimeout: 5000 })
  expect(options).not.toHaveProperty('clientKey')
  await expect(invite(backend, { server }, undefined)).rejects.toMatchObject({ code: 'BadArguments', path: 'server' })
  for (const wrong of ['https://app.example.org/', '', 7 as unknown as string])
    await expect(invite(backend, { role: 'client', server: wrong }, undefined)).rejects.toMatchObject({
      code: 'BadArguments',
      path: 'server',
    })
})
