import { editIn, type Mutant } from '../mutant.ts'

const replica = editIn('src/replica/service')
const server = editIn('src/server/log')

const byRuns = (name: string, why: string, ...edits: Mutant['edits']): Mutant => ({
  ...{ name, why, edits },
  ...{ harness: 'secret', budget: 400 },
})

/** Mutants of the rules by which the secret is changed. */
export const SECRET_MUTANTS: readonly Mutant[] = [
  byRuns(
    'retired-log-grows',
    'the old ensemble continues to commit after the change',
    server('log-store', "if (this.get(id)?.successor !== undefined) return 'retired'", ''),
  ),
  byRuns(
    'retired-log-confirms-its-leader',
    'the old leader continues to answer sync, and its sessions keep their locks',
    server(
      'log-store',
      "if (typeof open === 'string') return open if (open.log === null || !follows(open.log, number, tag)",
      "if (typeof open === 'string') return open === 'retired' ? null : open\nif (open.log === null || !follows(open.log, number, tag)",
    ),
  ),
  {
    name: 'fence-confirmed-before-durable',
    why: 'a crash or another process undoes the fence',
    edits: [server('log-store', 'return open.edit(rule) })', 'void open.edit(rule)\nreturn Promise.resolve(null) })')],
    harness: 'test',
    shownBy: 'server/stores',
    budget: 1,
  },
  byRuns(
    'retired-topic-gets-a-log',
    'a connection that was open before the change creates the old log anew',
    server('connection', 'if (next === null) return null', 'if (next !== undefined) return null'),
  ),
  byRuns(
    'fork-from-the-own-log',
    'the fork lacks what the changing page had not received',
    replica('first-log', 'for (const records of logs) {', 'for (const records of logs.slice(0, 0)) {'),
  ),
  byRuns(
    'fork-from-the-server-log',
    'the fork lacks what a server without the vote had not received',
    replica('first-log', '(currentEpoch - best.currentEpoch || end.last - lastOf(best)) > 0', 'true'),
  ),
  byRuns(
    'fork-ends-the-sessions',
    'the fork gives a lock away whose holder is cut off',
    replica('first-log', 'server, time, true)', 'server, time, false)'),
  ),
]
