import { testExamples, withoutTypes } from './examples.ts'

testExamples('typescript-guide.spec.ts', 'docs/guides/typescript.md', [['12 a,b,c'], ['4']], { change: withoutTypes })
