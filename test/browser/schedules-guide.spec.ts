import { testExamples } from './examples.ts'

testExamples('schedules-guide.spec.ts', 'docs/reference/tasks.md', [
  ['tidied the desk', 'report adds report', 'tidy adds tidy'],
])
