import { testExamples } from './examples.ts'

testExamples('readme.spec.ts', 'README.md', [['4, 2']])
