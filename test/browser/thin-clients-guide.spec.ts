import { testExamples } from './examples.ts'

testExamples(
  'thin-clients-guide.spec.ts',
  'docs/reference/gateways.md',
  [['hello'], ['/score-N can be read by all, and changed by this page']],
  { same: (line) => line.replace(/\d{10}/, 'N') },
)
