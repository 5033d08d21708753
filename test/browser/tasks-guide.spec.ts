import { testExamples } from './examples.ts'

testExamples(
  'tasks-guide.spec.ts',
  'docs/guides/tasks.md',
  [
    ['800 wide'],
    ['row 0 in attempt 0', 'row 1 in attempt 0', 'row 2 in attempt 1', 'row 3 in attempt 1'],
    ['the attempt took longer than its timeout', '49'],
    ['1 4 9'],
  ],
  {
    // For some seconds after a reload the earlier page still counts as a worker, and may be given a
    // run.
    same: (line) => line.replace('attempt 2', 'attempt 1'),
  },
)

testExamples(
  'tasks-guide.spec.ts',
  'docs/reference/tasks.md',
  [
    ['saved hello'],
    ['a.o, b.o, a.o+b.o', '3 of 3 done', 'test waits: no worker has a handler for test'],
    ['send failed: no such address', '3 done, 1 failed, 0 waiting'],
    ['2,3,4'],
  ],
  {
    again: { 3: ['send failed: no such address', 'send failed: no such address', '6 done, 2 failed, 0 waiting'] },
    // A busy machine may take longer over a burst than half a second.
    change: (source) => source.replace('delay: 500', 'delay: 3000'),
  },
)
