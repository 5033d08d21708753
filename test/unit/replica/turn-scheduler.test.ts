import { expect, test } from 'vitest'
import type { LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { type InboxItem, TurnScheduler } from '../../../src/replica/turn-scheduler.ts'
import type { Message } from '../../../src/zab/messages.ts'

const frame = (connection: number): InboxItem => ({ kind: 'frame', connection, bytes: new Uint8Array(0) })
const received = (link: number, message: Message): InboxItem => ({
  kind: 'received',
  from: link as ReplicaId,
  link: link as LinkId,
  message,
})
const request = (link: number): InboxItem => received(link, { kind: 'request', nonce: 1, requests: [] })
const proposal = received(1, { kind: 'proposal', nonce: 1, entries: [] })

function turnsOf(hasAtOnce = true) {
  const asked: { readonly how: string; readonly turn: () => void }[] = []
  const by = (how: string) => (turn: () => void) => void asked.push({ how, turn })
  const turns = new TurnScheduler({ soon: by('soon'), ...(hasAtOnce ? { atOnce: by('atOnce') } : {}) }, () => undefined)
  /** The items arrive together, and get one turn. Returns how that began. */
  const turnFor = (...items: InboxItem[]): string | undefined => {
    for (const item of items) turns.arrived(item)
    expect(asked).toHaveLength(1)
    const next = asked.pop()
    next?.turn()
    return next?.how
  }
  /** Each item arrives alone, in 100 rounds. Returns the share of turns that began at once. */
  const shareAtOnce = (...items: InboxItem[]): number => {
    const all = Array.from({ length: 100 }, () => items.map((item) => turnFor(item))).flat()
    return all.filter((how) => how === 'atOnce').length / all.length
  }
  return { turnFor, shareAtOnce }
}

test.each([
  ['a leader with the requests of one follower', [request(1)]],
  ['a follower with the frames of one client and their proposals', [frame(1), proposal]],
])('%s begins most turns at once, and waits with some to find batches', (_, items) => {
  const share = turnsOf().shareAtOnce(...items)
  expect(share).toBeGreaterThan(0.7)
  expect(share).toBeLessThan(1)
})

test.each([
  ['two followers ask', [request(1), request(2)]],
  ['a follower and a client of the same number ask', [request(1), frame(1)]],
  ['two clients ask', [frame(1), proposal, frame(2), proposal]],
  ['a follower gets proposals for the clients of others', [frame(1), proposal, proposal]],
])('every turn waits for a batch while %s', (_, items) => {
  expect(turnsOf().shareAtOnce(...items)).toBe(0)
})

test('turns wait again after one has found two requests of one writer', () => {
  const { turnFor, shareAtOnce } = turnsOf()
  shareAtOnce(request(1))
  expect(turnFor(request(1))).toBe('atOnce')
  turnFor(request(1), request(1))
  expect(turnFor(request(1))).toBe('soon')
})

test('a tick waits behind the messages that have arrived, which may be heartbeats', () => {
  const { turnFor, shareAtOnce } = turnsOf()
  shareAtOnce(request(1))
  expect(turnFor({ kind: 'ticked', now: 1 })).toBe('soon')
})

test('every turn waits on a platform that has no faster way', () => {
  expect(turnsOf(false).shareAtOnce(request(1))).toBe(0)
})
