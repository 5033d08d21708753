import { expect, test } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import {
  findInvitation,
  invitationLink,
  withoutInvitation,
  writeInvitation,
} from '../../../src/keeper/joining/invitation-text.ts'

const id = '0123456789abcdef0123456789abcdef' as EnsembleId
const invitation = {
  ensemble: 'a}b',
  id,
  role: 'member',
  secret: new Uint8Array(32),
  signaling: ['wss://a.example/'],
} as const
const text = writeInvitation(invitation)
const link = invitationLink('https://app.example/', text)

test.each([
  `${link}.`,
  `(${link})`,
  `Join me: <${link}> and see`,
  `${link}\u200b`,
  `${link}\nRegards`,
  `${link.slice(0, 70)}\r\n> ${link.slice(70)}`,
  link.slice(8),
  link.replace('#', '#/'),
  `https://filter.example/?url=${encodeURIComponent(encodeURIComponent(link))}&x=1`,
  new URL(link),
])('the invitation is found in form %#', (form) => {
  expect(findInvitation(form)).toEqual(invitation)
})

test('the invitation is found whatever its length, and whatever letters a mail appends', () => {
  for (const ensemble of ['a', 'ab', 'abc'])
    for (const appended of ['', 'z', 'Hi', 'Bye', 'Ciao', '_-_-_']) {
      const mail = `${writeInvitation({ ...invitation, ensemble })}\n${appended}`
      expect(findInvitation(mail)).toEqual({ ...invitation, ensemble })
    }
})

test('a text without an invitation differs from one with a damaged invitation', () => {
  expect(findInvitation('https://app.example/tk1-notes')).toBeNull()
  expect(() => findInvitation(link.slice(0, -9))).toThrow(/cut short/)
})

test.each([
  'https://app.example/',
  'https://app.example/?a=1#/list',
  'https://app.example/#/list?b=2',
  'https://app.example/#top',
])('a link to %s loses only its invitation', (page) => {
  expect(withoutInvitation(invitationLink(page, text))).toBe(page)
})
