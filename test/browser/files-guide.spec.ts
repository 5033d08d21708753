import { testExamples } from './examples.ts'

testExamples('files-guide.spec.ts', 'docs/reference/files.md', [['image/png, 320 x 180']])
