import { testExamples } from './examples.ts'

testExamples('waiting-guide.spec.ts', 'docs/guides/troubleshooting.md', [
  ['NoNode /nowhere not-applied', 'closed'],
  ['null'],
])
