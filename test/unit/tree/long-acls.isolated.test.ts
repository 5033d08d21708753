import { expect, test } from 'vitest'
import type { AclRecord } from '../../../src/jute/records.ts'
import { allows, fixedAcl, type Identity } from '../../../src/tree/acl.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { processorTime } from '../../fixtures/steady-time.ts'

const perms = 1

/** For each scheme, as many entries as fit into a packet. */
const LISTS = {
  ip: Array.from({ length: 40_000 }, (_, at) => ({ perms, scheme: 'ip', id: `10.${at >> 8}.${at & 255}.0/24` })),
  digest: Array.from({ length: 40_000 }, (_, at) => ({ perms, scheme: 'digest', id: `user:${at}` })),
} as const

test.each([
  ['ip', [{ scheme: 'ip', id: '10.255.255.1' }]],
  ['digest', Array.from({ length: 80 }, (_, at) => ({ scheme: 'digest', id: `nobody:${at}` }))],
] as const)(
  'a node whose list of %s is as long as can be does not cost its replica seconds each time it is read',
  (scheme, identities) => {
    const began = processorTime()
    for (let read = 0; read < 300; read++) expect(allows(LISTS[scheme], perms, identities)).toBe(false)
    expect(processorTime() - began).toBeLessThan(2500)
  },
)

const id = fc.constantFrom(
  '10.1.2.3',
  '10.1.0.0/16',
  '10.1.2.3/31',
  '0.0.0.0/0',
  'fe80::1',
  'fe80::/10',
  '::/0',
  'bob:x',
  'bob:y',
  'anyone',
  '',
)
const scheme = fc.constantFrom('ip', 'digest', 'key', 'world', 'auth', 'super')
const identity: fc.Arbitrary<Identity> = fc.record({ scheme, id })
const entry: fc.Arbitrary<AclRecord> = fc.record({ perms: fc.integer({ min: 0, max: 31 }), scheme, id })

test('a long list allows the same as its entries one by one', async () => {
  await fc.assert(
    fc.property(
      fc.array(entry, { minLength: 30, maxLength: 40 }),
      fc.array(identity),
      fc.integer({ min: 1, max: 31 }),
      (acl, identities, asked) => {
        expect(allows(acl, asked, identities)).toBe(acl.some((one) => allows([one], asked, identities)))
      },
    ),
  )
})

test('an id of colons only is checked as quickly as any other', () => {
  const began = processorTime()
  expect(fixedAcl([{ perms, scheme: 'digest', id: `${':'.repeat(60_000)}x` }], [])).toBeNull()
  expect(processorTime() - began).toBeLessThan(500)
})

test.each([
  ['user:hash', true],
  ['user:hash::', true],
  [':hash', true],
  ['user::', false],
  ['user', false],
  ['', false],
  [':', false],
  ['a:b:c', false],
  ['a::b', false],
])('%j names a user: %j, as Java splits it', (id, named) => {
  expect(fixedAcl([{ perms, scheme: 'digest', id }], []) !== null).toBe(named)
})
