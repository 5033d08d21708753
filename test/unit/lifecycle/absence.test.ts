import { expect, test } from 'vitest'
import { type Absence, judgeAbsence, type Verdict } from '../../../src/lifecycle/absence.ts'

const LONE: Absence = {
  kind: 'withoutReplica',
  wasAlone: true,
  hasOtherRun: false,
  wasEnded: false,
  hasTimedOut: false,
}

test.each<[string, Partial<Absence>, Verdict]>([
  ['a lone page, however long', { hasTimedOut: true }, 'keep'],
  ['a page that was not alone', { wasAlone: false }, 'abortHolds'],
  ['a lone page, after another has run', { hasOtherRun: true }, 'abortHolds'],
  ['the same, for too long', { hasOtherRun: true, hasTimedOut: true }, 'endSession'],
  ['a page whose session another has ended', { wasEnded: true }, 'endSession'],
  ['a lone page that has said goodbye', { kind: 'afterGoodbye' }, 'abortHolds'],
  ['the same, for too long', { kind: 'afterGoodbye', hasTimedOut: true }, 'endSession'],
  ['a lone page with its replica', { kind: 'withReplica', hasTimedOut: true }, 'keep'],
  ['the same, after another has run', { kind: 'withReplica', hasOtherRun: true, hasTimedOut: true }, 'abortHolds'],
  ['a lone page that was stopped', { kind: 'stopped', hasTimedOut: true }, 'keep'],
  ['the same, after another has run', { kind: 'stopped', hasOtherRun: true, hasTimedOut: true }, 'abortHolds'],
  ['a page that was stopped briefly', { kind: 'stopped', wasAlone: false }, 'keep'],
  ['the same, for too long', { kind: 'stopped', wasAlone: false, hasTimedOut: true }, 'abortHolds'],
  ['a stopped page whose session another has ended', { kind: 'stopped', wasEnded: true }, 'endSession'],
])('the absence of %s (%o): %s', (_, differences, verdict) => {
  expect(judgeAbsence({ ...LONE, ...differences })).toBe(verdict)
})
