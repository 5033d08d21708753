import { expect, test } from 'vitest'
import { decideVoters, type VoterCandidate } from '../../../src/zab/autopilot.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { r } from './subject.ts'

/**
 * Parses a member: `1V` a voter that is present, `1v` one that is away for now, `1x` one that is
 * gone for good, `1s` a steady observer, `1n` a new one; `@b` its browser; `*` the leader, `!` on a
 * server, `~` on a phone or hidden for long, `^` a witness.
 */
function member(text: string): VoterCandidate {
  const [, id = '', what = '', browser = 'b', self, lasting, fleeting, witness] =
    /^(\d+)([Vvxsn])(?:@(\w+))?(\*)?(!)?(~)?(\^)?$/.exec(text) ?? []
  const voter = 'Vvx'.includes(what)
  return {
    id: r(Number(id)),
    browser: browser === 'b' ? `b${id}` : browser,
    self: self !== undefined,
    voter,
    present: 'Vsn'.includes(what),
    steady: 'Vs'.includes(what),
    evictable: what === 'x',
    onServer: lasting !== undefined,
    witness: witness !== undefined,
    shortLived: fleeting !== undefined,
    since: Number(id),
  }
}
const decide = (members: string, target: number) =>
  decideVoters(members.split(' ').map(member), target)?.toSorted((a, b) => a - b) ?? null

test.each([
  // A witness gets the only vote, however many others there are, and keeps it.
  ['1V* 2s^', 3, [2]],
  ['1V* 2V 3V 4s^', 3, [4]],
  ['1V* 2n^', 3, null],
  ['1s* 2V^', 3, null],
  ['1s* 2V^ 3s 4s', 3, null],
  // Not beside a server with a tree.
  ['1V* 2s! 3s^', 3, [2]],
  ['1s* 2s! 3V^', 3, [2]],
  // It has to give the vote back: to the leader, too.
  ['1s* 2x^', 3, [1]],
  ['1s* 2x^ 3s 4s', 3, [1, 3, 4]],
  // Of one or two replicas one votes, because two voters would survive no more failures than one.
  ['1V*', 3, null],
  ['1V* 2s', 3, null],
  ['1V* 2s 3s', 3, [1, 2, 3]],
  ['1V* 2s 3n', 3, null],
  ['1V* 2s 3s 4s', 3, [1, 2, 3]],
  ['1V* 2s 3s 4s 5s', 5, [1, 2, 3, 4, 5]],
  ['1V* 2s 3s 4s', 5, [1, 2, 3]],
  ['1V* 2s 3s', 1, null],
  // Voters that are present stay.
  ['1V* 2V 3V', 3, null],
  ['1V* 2V 3V 4s', 3, null],
  ['1V* 2V 3V 4s 5s', 5, [1, 2, 3, 4, 5]],
  // A voter that is away for a moment keeps its vote.
  ['1V* 2V 3v 4s', 3, null],
  ['1V* 2v 3v', 3, null],
  // A voter that is gone is replaced, or dropped together with another one.
  ['1V* 2V 3x 4s', 3, [1, 2, 4]],
  ['1V* 2V 3x', 3, [1]],
  ['1V* 2x 3x 4s', 3, [1]],
  ['1V* 2x 3x 4s 5s', 3, [1, 4, 5]],
  ['1V* 2x 3x', 3, [1]],
  ['1V* 2V 3V 4x 5x', 5, [1, 2, 3]],
  ['1V* 2V 3V 4V 5x', 5, [1, 2, 3]],
  // A voter that is present is kept before one that is away.
  ['1V* 2v 3V 4V 5x', 5, [1, 3, 4]],
  // New voters come first from browsers without a vote.
  ['1V@one* 2s@one 3s@one 4s@two 5s@three', 3, [1, 4, 5]],
  ['1V@one* 2s@one 3s@one', 3, [1, 2, 3]],
  // All tabs of a browser may close at once, so no browser has a majority while another one is
  // present.
  ['1V@one* 2s@one 3s@two', 3, null],
  ['1V@one* 2V@one 3V@two', 3, [1]],
  ['1V@one* 2V@one 3V@one 4s@two', 3, [1]],
  ['1V@one* 2V@one 3V@two 4s@three', 3, [1, 3, 4]],
  ['1V@one* 2s@one 3s@one 4s@two 5s@two', 5, null],
  ['1V@one* 2s@one 3s@one 4s@two 5s@three', 5, [1, 4, 5]],
  ['1V@one* 2s@one 3s@two 4s@two 5s@three', 5, [1, 2, 3, 4, 5]],
  ['1V@one* 2s@one 3s@two!', 3, [3]],
  // In which browser an absent voter will come back is not known.
  ['1V@one* 2V@one 3v@two', 3, null],
  // Phones and hidden pages come last.
  ['1V* 2s~ 3s 4s', 3, [1, 3, 4]],
  ['1V@one* 2s@one~ 3s@one 4s@one', 3, [1, 3, 4]],
  ['1V@one* 2s@two~ 3s@one 4s@one', 3, null],
  ['1V* 2s~ 3s~', 3, [1, 2, 3]],
  ['1V*~ 2s~ 3s', 3, [1, 2, 3]],
  ['1V* 2V 3x 4s~ 5s', 3, [1, 2, 5]],
  ['1V* 2V 3x 4s~', 3, [1, 2, 4]],
  // A voter does not lose its vote for being on a phone or hidden.
  ['1V* 2V~ 3V~ 4s 5s', 3, null],
  ['1V*~ 2V 3V', 3, null],
  ['1V*~ 2s', 3, null],
  // If there are more voters than wanted, those that arrived last lose their votes. An even number
  // that `keeper.reconfig` asked for stays while all of them are present.
  ['1V* 2V 3V 4V 5V', 3, [1, 2, 3]],
  ['1V* 2V', 3, null],
  // If one vote is enough, a server gets it, because a page may be closed.
  ['1V* 2s!', 3, [2]],
  ['1V* 2n!', 3, null],
  ['1V 2V*! 3x', 3, [2]],
  ['1V* 2V! 3x', 3, [2]],
  ['1V*! 2s', 3, null],
  ['1V* 2s!', 1, [2]],
  ['1V* 2V! 3V', 3, null],
  ['1V* 2s 3s!', 3, [1, 2, 3]],
])('%s, aiming at %d: %o', (members, target, voters) => {
  expect(decide(members, target)).toEqual(voters)
})

const anyMember = fc.record({
  what: fc.constantFrom('V', 'v', 'x', 's', 'n'),
  browser: fc.constantFrom('p', 'q', 'r'),
  fleeting: fc.constantFrom('', '~'),
})
test('the choice is odd, has the leader, gives no browser a majority while another one is present, takes only steady replicas, and is final', async () => {
  await fc.assert(
    fc.property(fc.array(anyMember, { maxLength: 8 }), fc.constantFrom(1, 3, 5), (others, target) => {
      const members = [
        '1V@p*',
        ...others.map(({ what, browser, fleeting }, i) => `${i + 2}${what}@${browser}${fleeting}`),
      ].map(member)
      const voters = decideVoters(members, target)
      if (voters === null) return
      expect(voters.length % 2).toBe(1)
      expect(voters.length).toBeLessThanOrEqual(target)
      expect(voters).toContain(1)
      for (const one of members) {
        if (!voters.includes(one.id)) continue
        expect(one.evictable).toBe(false)
        if (one.voter) continue
        expect(one.present && one.steady).toBe(true)
        const better = members.filter((other) => !other.voter && other.steady && other.present && !other.shortLived)
        const votes = new Set(members.flatMap(({ id, browser }) => (voters.includes(id) ? [browser] : [])))
        if (one.shortLived)
          expect(better.filter(({ id, browser }) => !voters.includes(id) && !votes.has(browser))).toEqual([])
      }
      const present = members.filter((one) => one.present && (one.steady || voters.includes(one.id)))
      const votesOf = (name: string): number =>
        present.filter(({ id, browser }) => browser === name && voters.includes(id)).length
      if (voters.length > 1 && new Set(present.map(({ browser }) => browser)).size > 1)
        for (const browser of ['p', 'q', 'r']) expect(votesOf(browser)).toBeLessThanOrEqual(voters.length / 2)
      const after = members.map((one) => ({
        ...one,
        voter: voters.includes(one.id),
        evictable: one.voter && one.evictable && voters.includes(one.id),
      }))
      expect(
        decideVoters(
          after.filter((one) => one.voter || one.present),
          target,
        ),
      ).toBe(null)
    }),
    { numRuns: 500 },
  )
})
