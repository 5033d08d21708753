import { testExamples } from './examples.ts'

testExamples('frameworks-guide.spec.ts', 'docs/reference/frameworks.md', [['Hello']])
