import { editIn, type Mutant } from '../mutant.ts'

const edit = editIn('src/zab')

/** Mutants of the rules that keep two histories apart after a disk was restored. */
export const RESTORED_MUTANTS: readonly Mutant[] = [
  {
    name: 'restored-logs-not-compared',
    why: 'a learner takes equal zxids for equal entries, and mixes two histories',
    harness: 'restored',
    budget: 60,
    edits: [edit('synchronization', 'if (partsFromLeader(peer, role, sync, orders)) return', '')],
  },
  {
    name: 'restored-leader-not-told-apart',
    why: 'an epoch counts as the same whenever the same replica led it, also after it was restored',
    harness: 'restored',
    budget: 60,
    edits: [edit('lineage', '(a.incarnation === b.incarnation || a.incarnation === 0 || b.incarnation === 0) &&', '')],
  },
  {
    name: 'restored-plan-of-other-entries',
    why: 'a learner keeps entries of another history, if it does not know that they were committed',
    harness: 'restored',
    budget: 600,
    edits: [edit('two-histories', "if (sync.mode === 'snap' || sync.from <= common) return false", 'return false')],
  },
  {
    name: 'restored-log-dropped',
    why: 'a log is emptied although no copy of its tree was stored',
    harness: 'restored',
    budget: 60,
    edits: [
      {
        file: 'src/replica/disk.ts',
        find: 'this.#copied = this.#log.keepCopy(zxid, chunks)',
        replace: 'void [zxid, chunks]',
      },
    ],
  },
  {
    name: 'restored-log-emptied-before-the-copy',
    why: 'the log is emptied while its copy is still being stored',
    harness: 'test',
    budget: 1,
    shownBy: 'replica/disk',
    edits: [
      {
        file: 'src/replica/disk.ts',
        find: 'if (this.#copied === null) return write()',
        replace: 'if (write.length === 0) { const written = write(); this.#copied = null; return written }',
      },
    ],
  },
  {
    name: 'restored-voter-never-leads',
    why: 'no replica without a vote leads, although the restored voter knows other voters than the rest',
    harness: 'restored',
    budget: 400,
    edits: [edit('election', '|| isLastResort(peer)', '')],
  },
  {
    name: 'restored-needed-voter-demoted',
    why: 'a voter that every quorum needs is demoted, so there is no quorum any more',
    harness: 'scenario',
    budget: 1,
    shownBy: 'restored-needed-voter',
    edits: [
      edit(
        'known-progress',
        'if (config !== null && !hasQuorum(config, (other) => other !== id)) {',
        'if (config === null) {',
      ),
    ],
  },
  {
    name: 'restored-leaders-side-by-side',
    why: 'two leaders that both decide alone go on side by side',
    harness: 'scenario',
    budget: 1,
    shownBy: 'two-leaders',
    edits: [edit('liveness', 'yieldToRival(peer, role, orders)', '')],
  },
  {
    name: 'restored-leader-takes-nothing-back',
    why: 'a leader that has written nothing since it was restored goes on without what a page still has',
    harness: 'scenario',
    budget: 1,
    shownBy: 'restored-and-idle',
    edits: [edit('readmission', 'if (recorded.standsIn === true) return onStandIn(peer, from, orders)', '')],
  },
  {
    name: 'restored-commits-unknown',
    why: 'the disk does not learn that the last entry was committed, so that a restored leader may cut it off in silence',
    harness: 'test',
    budget: 1,
    shownBy: 'replica/disk',
    edits: [
      {
        file: 'src/replica/disk.ts',
        find: 'else if (this.#idleTicks > IDLE_TICKS) {',
        replace: 'else if (this.failed) {',
      },
    ],
  },
]
