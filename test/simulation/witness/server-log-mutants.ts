import { editIn, type Mutant } from '../mutant.ts'

const core = editIn('src/zab')
const replica = editIn('src/replica/server-log')
const member = editIn('src/member/server-log')
const server = editIn('src/server/log')

const byRuns = (name: string, budget: number, why: string, ...edits: Mutant['edits']): Mutant => ({
  ...{ name, why, edits },
  ...{ harness: 'witness', budget },
})

const byTest = (name: string, shownBy: string, why: string, ...edits: Mutant['edits']): Mutant => ({
  ...{ name, why, edits, shownBy },
  ...{ harness: 'test', budget: 1 },
})

/** Mutants of the rules for snapshots, quotas, downloads and repairs of a server log. */
export const SERVER_LOG_MUTANTS: readonly Mutant[] = [
  byRuns(
    'block-confirmed-before-durable',
    50,
    'the server confirms a block that a crash can still lose',
    server('log-store', 'return this.#counted(await written)', 'return void written ?? null'),
  ),
  byTest(
    'hold-from-the-cache',
    'server/stores',
    'a process confirms a leader from its memory, although another process has taken a later write',
    server('log-store', 'return this.#counted(await open.verify())', 'return null'),
  ),
  byRuns(
    'lost-swap-counts',
    300,
    'a process confirms a block although another process has written first',
    server('open-log', "(swapped ? null : refuse('moved'))", '(void swapped ?? null)'),
  ),
  byRuns(
    'upload-without-later-entries',
    50,
    'an uploaded snapshot replaces entries that it does not contain',
    replica('server-log-sync', 'entries: entriesBetween(history, delivered, last)', 'entries: []'),
  ),
  byRuns(
    'upload-current-too-early',
    50,
    'a snapshot replaces the log before its last block has come',
    server('stored-log', 'if (number + 1 < upload.at) return', 'if (number + 2 < upload.at) return'),
  ),
  byRuns(
    'replaced-blocks-stay',
    50,
    'the blocks that a snapshot has replaced fill the disk',
    server('stored-log', 'deleteBefore(edit, retained?.from ?? upload.at)', ''),
  ),
  byRuns(
    'abandoned-upload-stays',
    300,
    'each interrupted upload leaves its blocks on the disk',
    server('stored-log', 'dropUpload(edit)\n dropRetained(edit)', 'dropRetained(edit)'),
  ),
  byTest(
    'upload-without-a-follower',
    'node/log-store',
    'the log ends with an uploaded snapshot, whose tag no block can follow',
    server('stored-log', '|| (begun?.at ?? next) <= upload.at', ''),
  ),
  byTest(
    'upload-of-another-place',
    'member/sealed-log',
    'a server can join a snapshot to records that do not follow it',
    member('log-reader', 'demandEqual(uploaded.after, follower.after)', 'void 0'),
  ),
  byTest(
    'upload-begins-again',
    'member/server-log-days',
    'a snapshot never gets through a connection that keeps breaking',
    member('compactor', 'if (parts.slot.pending !== null)', 'if (false)'),
  ),
  byRuns(
    'voter-without-reserve',
    100,
    'at the quota no page can promise an epoch, or take the vote back',
    server('log-store', 'votes && !isSnapshot ? log : null', 'null'),
  ),
  byTest(
    'reserve-without-end',
    'node/log-store',
    'a page that votes can fill the whole server',
    server('log-store', 'overdrawn.overdrawnAt ?? overdrawn.bytes', 'overdrawn.bytes'),
  ),
  byTest(
    'proposals-use-up-the-reserve',
    'zab/in-flight',
    'an import leaves the server no room for the record that takes its vote back',
    core('broadcast', '>= bytesInFlightMax(peer)) return', '>= LIMITS.proposalsInFlightBytesMax) return'),
  ),
  byTest(
    'half-record-counts',
    'node/log-store',
    'interrupted records use up the quota',
    server('stored-log', 'snapshot === null ? continues :', 'snapshot === null ? false :'),
  ),
  byRuns(
    'damage-not-repaired',
    100,
    'a page that has the data leaves the hole in the log',
    member('compactor', 'status.damaged ||', ''),
  ),
  byRuns(
    'broken-seal-not-reported',
    200,
    'only the page that cannot repair the log knows of its damage',
    member('log-reader', 'this.#channel.send(DAMAGED, from + damaged, EMPTY)', 'void 0'),
  ),
  byTest(
    'replaced-block-taken-for-damage',
    'node/log-store',
    'a snapshot during a download looks like damage, and causes the next snapshot',
    server('open-log', 'user.isStale = true', 'void user'),
  ),
  byTest(
    'downloads-all',
    'member/server-log-days',
    'a device that lacks a few writes downloads the whole log',
    member('server-log-chunk', 'read((ends) => replica.findKnownRecord(ends))', 'read(async () => -1)'),
  ),
  byTest(
    'last-records-after-own-entries',
    'replica/server-log-sync',
    'a page appends the end of a server log to entries of its own that a later leader has given up',
    replica('server-log-sync', 'chunks === null ? cut :', 'chunks === null ? [] :'),
  ),
  byRuns(
    'last-records-of-another-history',
    400,
    'a page takes the end of a server log for the continuation of a log that is not its beginning',
    replica(
      'server-log-sync',
      '(end) => isPart(this.#replica.peer, readEnd(end))',
      '(end) => readEnd(end).last <= this.#replica.peer.committed',
    ),
    replica('server-log-sync', "if (!isWhole && !isPart(peer, readEnd(records[0]?.end ?? ''))) return false", ''),
    replica('server-log-sync', "if (!isWhole && !canExtend(peer, kept)) return 'needsAll'", ''),
  ),
  byTest(
    'round-trip-ignored',
    'replica/witness',
    'a leader whose server is far away takes it for silent',
    core('liveness', 'about.roundTrip ?? 0', '0'),
  ),
]
