import { editIn, type Mutant } from './mutant.ts'

const edit = editIn('src/storage')

/**
 * Mutants of the rules that make a journal and a database one log: see storage/journaled-log.ts.
 */
export const JOURNAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'journal-outlives-a-cut',
    why: 'the journal keeps its generation when the log is truncated, so the removed entries come back',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journal',
    edits: [edit('journaled-log', 'return cut || this.#generation === 0', 'return this.#generation === 0')],
  },
  {
    name: 'journal-of-any-generation',
    why: 'recovery takes records of every generation',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journal',
    edits: [edit('journal', 'if (Math.abs(written) !== generation) break', '')],
  },
  {
    name: 'journal-overtakes-indexeddb',
    why: 'the journal is written while a write to IndexedDB is under way, so a crash may keep only the later one',
    harness: 'journal',
    budget: 400,
    edits: [edit('journaled-log', 'this.#writing > 0 || (this.#relaxed', '(this.#relaxed')],
  },
  {
    name: 'journal-emptied-unmoved',
    why: 'the journal is emptied although IndexedDB did not get its content',
    harness: 'journal',
    budget: 400,
    edits: [edit('journaled-log', "all.push({ kind: 'append', entries: this.#journaled })", 'all.length = 0')],
  },
  {
    name: 'journal-without-end',
    why: 'the length after the last record is not 0, so the bytes behind it are taken for a damaged record',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journal',
    edits: [edit('journal', 'writer.int(0).pack()', 'writer.int(1).pack()')],
  },
  {
    name: 'journal-leftovers-count',
    why: 'a moved record after a torn one is taken for a later one, so a power cut demotes every tab',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journal',
    edits: [edit('journal', 'firstZxid(view, end, generation) > previous', 'firstZxid(view, end, generation) > 0')],
  },
  {
    name: 'journal-overwritten-unmoved',
    why: 'the journal overwrites a record that IndexedDB does not have',
    harness: 'journal',
    budget: 400,
    edits: [edit('journaled-log', 'this.#bytes += record.length - END_BYTES', '')],
  },
  {
    name: 'journal-unread',
    why: 'a worker that opens the log reads only IndexedDB, not the journal',
    harness: 'journal',
    budget: 400,
    edits: [edit('journal', 'entries.push(entry)\n previous', 'previous')],
  },
  {
    name: 'journal-gap-ignored',
    why: 'entries are missing between the log and its journal, and the replica votes as if it had them',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journal',
    edits: [edit('journal', 'if (!follows(previous, entry.zxid)) return tail(written > 0)', '')],
  },
  {
    name: 'journal-damage-ignored',
    why: 'a damaged record in the middle of the journal is taken for an incomplete last one',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journal',
    edits: [edit('journal', 'return tail(firstZxid(view, end, generation) > previous)', 'return tail(false)')],
  },
  {
    name: 'journal-gone-unnoticed',
    why: 'the browser deleted the journal, and the replica votes as if it had everything',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journaled-log',
    edits: [
      edit(
        'journal',
        'if (file === null) return { ...tail(true), isMissing: true }',
        'if (file === null) return tail(false)',
      ),
    ],
  },
  {
    name: 'journal-unknown-to-others',
    why: 'the journal is used although an earlier build, which does not know it, may open the log',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journaled-log',
    edits: [edit('journaled-log', 'this.#file === null || this.#allowedSince === null', 'this.#file === null')],
  },
  {
    name: 'journal-unflushed',
    why: 'the journal is not flushed, so a power cut takes entries that the replica has acknowledged',
    harness: 'journal',
    budget: 400,
    edits: [edit('journaled-log', 'if (!relaxed) file.flush()', '')],
  },
  {
    name: 'journal-of-observer-unmarked',
    why: 'unflushed records look like flushed ones, so a power cut demotes an observer',
    harness: 'test',
    budget: 1,
    shownBy: 'storage/journaled-log',
    edits: [edit('journaled-log', 'relaxed ? -this.#generation : this.#generation', 'this.#generation')],
  },
  {
    name: 'journal-refused-but-acknowledged',
    why: 'a write that the journal has not taken is acknowledged in the turn that issues it',
    harness: 'journal',
    budget: 400,
    edits: [
      {
        file: 'src/replica/disk.ts',
        find: '{ relaxed, committed }) === true)',
        replace: '{ relaxed, committed }) !== undefined)',
      },
    ],
  },
]
