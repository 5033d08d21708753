import { editIn, type Mutant } from '../mutant.ts'

const edit = editIn('src')
const mutant = (name: string, why: string, ...edits: Mutant['edits']): Mutant => ({
  name,
  why,
  harness: 'pauses',
  budget: 100,
  edits,
})

/** Mutants of when a new leader ends sessions without waiting for their timeouts. */
export const PAUSE_MUTANTS: readonly Mutant[] = [
  mutant(
    'abandoned-after-any-pause',
    'a new leader ends the sessions that it inherits, however short the pause was',
    edit('sessions/leader', 'idle >= abandonedAfter(timeout)', 'idle >= 0'),
  ),
  mutant(
    'abandoned-after-one-timeout',
    'a pause of one session timeout is enough',
    edit('base/hold-timeouts', 'timeout + Math.max(timeout, STALE_SERVICE_MAX)', 'timeout'),
  ),
  mutant(
    'pause-since-the-last-write',
    'the server measures from the last write, although an idle leader renews its lease without one',
    edit(
      'server/log/log-store',
      'this.#leases.hold(id, by)\n    this.#history?.used(id, by)',
      'this.#leases.hold(id, by)',
    ),
  ),
  mutant(
    'pause-at-a-shared-store',
    'a process measures the pause, although another one may have served the lease',
    edit('server/log/log-store', 'this.#isShared ? null : new LeaseHistory(now)', 'new LeaseHistory(now)'),
  ),
  mutant(
    'pause-across-a-restart',
    'a server that has seen no use of the lease reports it as unused since its clock began',
    edit('server/log/lease-history', 'last && Math.floor(now - last.usedAt)', 'Math.floor(now - (last?.usedAt ?? 0))'),
  ),
  mutant(
    'pause-measured-at-the-grant',
    'the pause ends when a page takes the lease, although the former leader can resume until that page writes',
    edit(
      'server/log/lease-history',
      'return tenure === this.#ofUser.get(by) ? tenure : undefined',
      'return this.#ofUser.get(by)',
    ),
  ),
  mutant(
    'returning-leader-abandoned',
    'a page that returns alone ends its own session',
    edit('sessions/server', 'if (own !== null) this.#leader?.reported(own, now)', ''),
  ),
  mutant(
    'returning-follower-abandoned',
    'a new leader does not wait for the reports of the pages that it is linked to',
    edit('replica/server-log/pause', 'if (id !== this.#witness && !hasReported) return null', ''),
  ),
  mutant(
    'abandoned-sessions-stay',
    'a visitor waits for the timeouts of those who have left long ago',
    edit('replica/server-log/witness', 'if (idle !== null) main.endAbandonedSessions(idle)', ''),
  ),
]
