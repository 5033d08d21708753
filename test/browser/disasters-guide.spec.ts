import { testExamples } from './examples.ts'

testExamples(
  'disasters-guide.spec.ts',
  'docs/reference/disasters.md',
  [['tabs that vote: 1; the browser may evict the data']],
  // Browsers decide by themselves.
  { same: (line) => line.replace('keeps', 'may evict') },
)
