import { testExamples } from './examples.ts'

testExamples('jobs-guide.spec.ts', 'docs/guides/jobs.md', [
  ['the first has 3', '3 2 1', '6'],
  ['Invoice.pdf 0 of 3'],
  ['eins zwei'],
  ['3 5'],
  ['ONE TWO SIX'],
])
