import type { Mutant } from './mutant.ts'

const inCore = (name: string, why: string, file: string, find: string, replace: string, shownBy: string): Mutant => ({
  name,
  why,
  harness: 'scenario',
  budget: 1,
  shownBy,
  edits: [{ file: `src/zab/${file}.ts`, find, replace }],
})

const inHost = (name: string, why: string, find: string, replace: string, shownBy: string): Mutant => ({
  name,
  why,
  harness: 'test',
  budget: 1,
  shownBy: `replica/${shownBy}`,
  edits: [{ file: 'src/replica/replica.ts', find, replace }],
})

/** Mutants of what a leader does after a gap in its clock: one for each rule. */
export const LATE_LEADER_MUTANTS: readonly Mutant[] = [
  inCore(
    'late-leader-commits',
    'a leader that was late commits what was acknowledged before it knows that a quorum still follows it',
    'broadcast',
    ' || role.late !== null) return',
    ') return',
    'busy-leader',
  ),
  inCore(
    'late-leader-counts-old-pongs',
    'a leader that was late goes on because of pongs that were sent before the gap',
    'liveness',
    'role.late = { since: peer.now, token: role.token }',
    'role.late = { since: peer.now, token: role.token - 1 }',
    'busy-leader',
  ),
  inCore(
    'late-leader-waits-for-ever',
    'a leader that was late never gives up, although no quorum answers',
    'liveness',
    'const silent = peer.now - since',
    'const silent = 0 * since',
    'busy-leader',
  ),
  inCore(
    'late-leader-ignores-its-successor',
    'a leader that was late waits for its quorum, although another replica has said that it leads by now',
    'liveness',
    'rival.epoch > role.epoch',
    'rival.epoch > role.epoch + 1e9',
    'frozen-leader',
  ),
  inHost(
    'late-leader-serves',
    'a leader that slept answers reads before it knows of its successor',
    'get #isLate(): boolean {',
    'get #isLate(): boolean { if (this.#leading) return false',
    'late-leader',
  ),
  inHost(
    'late-leader-ends-sessions',
    'after a sleep, the leader ends the sessions of which it has heard nothing meanwhile',
    'now = this.#clock.leaveOut(gap)',
    'now += 0',
    'sleep',
  ),
]
