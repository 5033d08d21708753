import { editIn, type Mutant } from '../mutant.ts'

const edit = editIn('src')
const mutant = (name: string, why: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  why,
  harness: 'holds',
  budget: 400,
  edits,
})

/** Mutants of how a page's session is kept alive, and of when its holds abort. */
export const HOLD_MUTANTS: readonly Mutant[] = [
  mutant(
    'hold-waits-too-long',
    'a hold without a connection lasts for a whole session timeout after the last contact',
    edit('base/hold-timeouts', 'Math.min(timeout / 2, timeout - SHORT_TIMEOUT)', 'timeout'),
  ),
  mutant(
    'hold-trusts-pings',
    'hearing a leader counts as a confirmation, although that leader may be cut off or deaf',
    edit('replica/page-session', 'else if (!this.#hasHolds || this.#confirmedAt === null) {', 'else {'),
  ),
  mutant(
    'hold-trusts-lull',
    'a ping that announces a lull counts as a confirmation, although no sync was answered',
    edit(
      'replica/page-session',
      'else if (!this.#hasHolds || this.#confirmedAt === null) {',
      'else if (!this.#hasHolds || this.#confirmedAt === null || role?.lull) {',
    ),
  ),
  mutant(
    'lull-shortens-sessions',
    "a session's timeout counts from its last report, although the next one was not due for a lull",
    edit('replica/replica', 'this.#turnBeganAt + this.lull', 'this.#turnBeganAt'),
  ),
  mutant(
    'grant-unconfirmed',
    'a request that has waited gets its lock from local reads, although the leader may not hear its page',
    edit('recipes/hold', 'await confirmSession(client, path, signal)', ''),
  ),
  mutant(
    'hold-waits-for-stuck-worker',
    'a page without a connection leaves its holds to a worker that does not run',
    edit('client/hold-deadline', 'CATCH_UP_MS, () => this.expire()', 'CATCH_UP_MS, () => undefined'),
  ),
  mutant(
    'blocked-page-not-kept',
    "a replica keeps its page's session alive only while the page is connected",
    edit('sessions/server', 'if (timeout > 0) this.#touched.add(session)', ''),
  ),
  mutant(
    'blocked-page-gives-up',
    'a page that was blocked during an election gives up the session that its worker has kept',
    edit('client/session', 'if (wasKept) return this.#setDeadline()', ''),
  ),
]
