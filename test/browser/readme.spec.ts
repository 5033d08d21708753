import { testExamples } from './examples.ts'

testExamples('readme.spec.ts', 'README.md', [
  ['tile 1 is painted, tile 2 is painted, tile 3 is painted, tile 4 is painted'],
  ['1, 4, 9, 16'],
])
