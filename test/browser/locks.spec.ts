import { fc } from '../fixtures/fast-check.ts'
import { expect, test } from './fixtures.ts'
import { LONG_SESSION, open } from './in-page.ts'
import { play, programs, withholdsSharedLock } from './lock-programs.ts'
import { runWebLocks } from './web-locks-body.ts'

test('the same code behaves alike on navigator.locks and keeper.locks', { tag: ['@story', '@gate'] }, async ({
  tabs,
}) => {
  const [page] = await tabs(1)
  if (page === undefined) throw new Error('no page')
  await open(page, 'locks')
  const results = [await page.evaluate(runWebLocks, 'navigator'), await page.evaluate(runWebLocks, 'keeper')] as const
  expect(results[0]).toEqual({
    'the callback’s value is the result, also where it is no promise': [7, 'later', undefined],
    'the lock tells its name and mode': ['exclusive', 'shared'],
    'what the callback throws is what the promise rejects with, and the lock is free': [[true, true], true],
    'exclusive ones come one after the other, in the order of asking': [1, 2, 3],
    'shared ones come together; an exclusive one waits for them, and later ones for it': [
      'released',
      'writer',
      'reader',
    ],
    'ifAvailable gives null instead of waiting, behind holders and behind those who wait': [
      false,
      true,
      false,
      false,
      true,
    ],
    'a lock that is stolen: its request rejects, those who wait wait on': [['thief', 'waited'], 'AbortError'],
    'the last thief wins': ['second', 'AbortError'],
    'a signal that is aborted already ends the request with its reason': ['my dog ate it', 'AbortError'],
    'a signal ends the waiting with its reason, and the next one gets the lock': ['enough', 'third'],
    'a signal that aborts at once ends the request, although the lock is free': ['AbortError', false, 'free'],
    'a signal does not end what is held': 'kept',
    'query tells who holds and who waits, with name, mode and clientId': [
      ['exclusive'],
      ['shared', 'shared'],
      1,
      true,
      [],
    ],
    'bad calls are refused, and take nothing': [Array.from({ length: 8 }, () => true), true],
  })
  expect(results[1]).toEqual(results[0])
})

test('a shared request joins shared holders when the exclusive request before it aborts', async ({ tabs }) => {
  const pages = await tabs(1)
  for (const page of pages) await open(page, 'locks', LONG_SESSION)
  const shared = { name: 'a', mode: 'shared', option: 'none', isBrief: false, throws: false } as const
  const [before, after] = await play(pages, 'keeper', '', [
    { kind: 'burst', tab: 0, requests: [shared, { ...shared, mode: 'exclusive', option: 'signal' }, shared] },
    { kind: 'abort', which: 1 },
  ])
  expect(before?.outcomes).toEqual(['holding', 'waiting', 'waiting'])
  expect(after?.outcomes).toEqual(['holding', 'given up', 'holding'])
})

for (const count of [1, 3]) {
  for (const { form, tag, numRuns, seed } of [
    { form: 'a few', tag: [], numRuns: 10, seed: count },
    { form: 'many new', tag: ['@slow'], numRuns: 300, seed: Date.now() },
  ]) {
    test(`${form} programs of ${count} tabs get the grants and outcomes of navigator.locks`, { tag }, async ({
      tabs,
    }) => {
      test.setTimeout(numRuns * 30_000)
      const pages = await tabs(count)
      for (const page of pages) await open(page, 'locks', LONG_SESSION)
      let played = 0
      const agrees = fc.property(programs(count), async (steps) => {
        // New names, so that the first requests have to create their queues.
        const prefix = `${++played}:`
        const expected = await play(pages, 'navigator', prefix, steps)
        // Chromium can leave a shared request waiting after the exclusive one before it has
        // aborted. Such a trace is no reference, and the test above covers the case instead.
        fc.pre(!expected.some(withholdsSharedLock))
        expect(await play(pages, 'keeper', prefix, steps)).toEqual(expected)
      })
      // A failure that depends on timing does not shrink reliably.
      await fc.assert(agrees, { numRuns, seed, endOnFailure: true })
    })
  }
}
