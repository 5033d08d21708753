// Inspects the replica logs stored in this browser, so that claim.ts can decide which one a new tab
// opens. An *identity* is an ensemble id plus a replica id, and has one database. A log is *free*
// if no other worker holds its lock. An ensemble is *unused* if no application has written to it.
//
// To *claim* a log is to take ownership of it. A *fork* is a new ensemble that starts with another
// one's data. The *journal* is a file with the newest entries, which are not in IndexedDB yet.

import type { IDBPDatabase } from 'idb'
import { VERSION } from '../base/build.ts'
import { owned } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { oneAtATime, transact } from '../base/transactions.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { Entry } from '../zab/entry.ts'
import { answered } from './answered.ts'
import type { ClaimOptions } from './claim.ts'
import { withTail } from './journal.ts'
import { type JournalFiles, OPFS } from './journal-files.ts'
import type { HeldLock } from './locks.ts'
import type { Identity } from './names.ts'
import { type ReadOptions, readLog, readTail, recordEntries } from './recover.ts'
import type { Database, IdentityRecord } from './schema.ts'
import { unneededLogs } from './sweep.ts'
import type { DemandReadable, Recovered } from './txn-log.ts'

/**
 * How many records at the start of a log are checked for a write, before the whole log is read. Few
 * are enough, because an application usually writes soon after it has created an ensemble.
 */
const FIRST_RECORDS = 8

/** An identity stored in this browser. `lock` is null if another worker holds it. */
export interface LocalIdentity {
  readonly identity: Identity
  readonly lock: HeldLock | null
  /**
   * True if an owner that has offered the log has it open, even after an eviction. A stopped one
   * would block the log's deletion, and that would block every later claim.
   */
  readonly isStillOpen?: boolean
}

/**
 * A summary of a free log that could be read. It serves only to choose a log: the chosen one is
 * read again when it is claimed.
 */
export interface IdentityCandidate {
  readonly local: LocalIdentity
  readonly currentEpoch: number
  /** The last zxid of the log. */
  readonly last: Zxid
  /**
   * Increases each time the log is opened. It is derived from the clock, so it also shows when the
   * log was last opened.
   */
  readonly incarnation: number
  /** The highest zxid that this log knows to be committed. Later entries may be committed too. */
  readonly committed: Zxid
  /** The newest configuration record in the log. */
  readonly config: Entry | null
  /**
   * True if the log's replica is a voter, according to the newest configuration in any free log of
   * its ensemble.
   */
  readonly voter: boolean
  /** True if the log may have lost its last entries. */
  readonly demoted: boolean
  /**
   * True if the log records which ensemble it was forked from. Only the log of the replica that
   * made the fork has this information.
   */
  readonly forked: boolean
  /** True if this log is the entire history of an ensemble to which nothing was written. */
  readonly unused: boolean
  release(): void
}

/** A log that cannot be read, and why. */
export interface UnreadableLog {
  readonly ensemble: EnsembleId
  readonly error: unknown
}

export interface Survey {
  readonly candidates: readonly IdentityCandidate[]
  /** Databases without an identity record: their creators crashed, or could not write it. */
  readonly unfinished: readonly Pick<IdentityCandidate, 'local' | 'release'>[]
  /** Logs that could not be read. They are left as they are. */
  readonly failures: readonly UnreadableLog[]
}

type SurveyOptions = Pick<ClaimOptions, 'votersOf' | 'demandReadable' | 'isUnused' | 'journals' | 'onRead' | 'fork'>

/** What a survey learns from one log. */
type Summary = Omit<IdentityCandidate, 'local' | 'release'>

/** The key of a log's summary in its store `state`. Only a reader of the same format trusts it. */
const SUMMARY_KEY = `summary ${VERSION}`

/**
 * Summarizes the logs whose locks this worker holds, all concurrently. Returns the candidates
 * best first: voters before other replicas, then the log with the newest entries. The caller must
 * release the locks of the candidates and of the unfinished databases. A log that cannot be read
 * (damaged, or of a newer schema or format) is left untouched, and its lock is released.
 * Unless `readsAll` is set, summaries are stored for later surveys.
 */
export async function surveyFree(
  local: readonly LocalIdentity[],
  options: SurveyOptions & { readonly readsAll?: boolean },
  open: (identity: Identity) => Promise<Database>,
): Promise<Survey> {
  const readable = new Map<LocalIdentity, IdentityCandidate>()
  const unfinished: Pick<IdentityCandidate, 'local' | 'release'>[] = []
  const failures: UnreadableLog[] = []
  // A fork, or the deletion of its parent, may drop data, so it relies on no stored summary.
  const remembers =
    options.fork === undefined &&
    !options.readsAll &&
    local.length > 1 &&
    local.every(({ identity }) => identity.ensemble === local[0]?.identity.ensemble)
  // Only one whole log is in memory at a time.
  const inTurn = oneAtATime()
  /** The logs that were really read. */
  const verified = new Set<LocalIdentity>()
  const survey = async (one: LocalIdentity): Promise<void> => {
    const { identity, lock } = one
    if (lock === null) return
    const isRepeated = readable.delete(one)
    try {
      const db = await open(identity)
      const read = () => {
        verified.add(one)
        return inTurn(() => readSummary(db, options))
      }
      const summary = await (remembers && !isRepeated ? storedSummary(db, read) : read()).finally(() => db.close())
      const held = { local: one, release: () => lock.release() }
      if (summary === null) unfinished.push(held)
      else readable.set(one, { ...summary, ...held })
    } catch (error) {
      failures.push({ ensemble: identity.ensemble, error })
      lock.release()
    }
  }
  let candidates: IdentityCandidate[] = []
  for (let due = local; due.length > 0;) {
    await Promise.all(due.map(survey))
    candidates = ranked([...readable.values()], options.votersOf)
    // A stored summary may be outdated. So a log that would be opened or deleted is read after all.
    const [best] = candidates
    const affected = best ? [best, ...unneededLogs(best, candidates, options.votersOf, Date.now())] : []
    due = affected.map((one) => one.local).filter((one) => !verified.has(one))
  }
  return { candidates, unfinished, failures }
}

function ranked(readable: readonly IdentityCandidate[], votersOf: SurveyOptions['votersOf']): IdentityCandidate[] {
  // A log's own configuration may be outdated, so judge who votes by the newest one of its
  // ensemble.
  const newest = new Map<EnsembleId, Entry>()
  for (const { local: one, config } of readable) {
    const known = newest.get(one.identity.ensemble)
    if (config !== null && (known === undefined || config.zxid > known.zxid)) newest.set(one.identity.ensemble, config)
  }
  const voting = (candidate: IdentityCandidate): boolean => {
    const config = newest.get(candidate.local.identity.ensemble)
    return config !== undefined && votersOf(config).includes(candidate.local.identity.replica)
  }
  return readable.map((candidate) => ({ ...candidate, voter: voting(candidate) })).sort(byPreference)
}

/**
 * Reads a log, including its journal, and closes its database. Returns null if the database has no
 * identity. Rejects if the log cannot be read, with `UpdateNeeded` if this version does not know
 * its format.
 */
export function readAndClose(db: Database, options: ReadOptions, journals?: JournalFiles): Promise<Recovered | null> {
  return readWithJournal(db, options, journals).finally(() => db.close())
}

async function readWithJournal(db: Database, options: ReadOptions, journals = OPFS): Promise<Recovered | null> {
  const found = await readLog(db, options)
  if (found === null) return null
  const tail = await readTail(found, journals)
  return tail === null ? found.recovered : withTail(found.recovered, tail)
}

/**
 * Returns true if another tab of this browser runs `ensemble`, and nothing has been written to it
 * yet. Called when this tab's own log is empty. The other tab may be frozen, so this reads its log
 * instead of asking it. An unreadable log counts as used.
 */
export async function joinsUnused(
  ensemble: EnsembleId,
  local: readonly LocalIdentity[],
  { votersOf, demandReadable, isUnused, journals }: SurveyOptions,
  open: (identity: Identity) => Promise<Database>,
): Promise<boolean> {
  if (isUnused === undefined) return false
  /**
   * Returns the replica that created the ensemble, and whether these entries contain no write.
   * Returns null if they have no configuration.
   */
  const judge = (entries: readonly Entry[]) => {
    const config = entries.findLast(({ kind }) => kind === 'config')
    if (config === undefined) return null
    const founder = votersOf(config)[0] as ReplicaId
    return { founder, unused: isUnused({ replica: founder, snapshot: [], entries } as unknown as Recovered) }
  }
  for (const { identity, lock } of local) {
    if (identity.ensemble !== ensemble || lock !== null) continue
    const reading = open(identity).then((db) =>
      readUnlessUsed(db, demandReadable, journals, (entries) => judge(entries)?.unused === false),
    )
    // An owner that was stopped inside a transaction blocks its log until it runs again.
    const log = await answered(reading).catch(swallow())
    // Undefined: the log is used or unreadable. Null: it has no identity record yet.
    if (log === undefined) return false
    const found = judge(log?.entries ?? [])
    // Only the creator's log can prove that the ensemble is unused, because another log may lack
    // its last entries. But a write in any log proves that it is used.
    if (found !== null && (!found.unused || found.founder === identity.replica)) return found.unused
  }
  return false
}

/**
 * Reads a log, unless a quick check suggests that it has been written to. Returns undefined if it
 * has a snapshot (an unused ensemble has none) or a write in one of its first records.
 */
async function readUnlessUsed(
  db: Database,
  demandReadable: DemandReadable,
  journals: JournalFiles | undefined,
  isUsed: (first: readonly Entry[]) => boolean,
): Promise<Recovered | null | undefined> {
  try {
    const first = await transact(
      () => db.transaction(['state', 'log']),
      async (tx) => {
        const state = await tx.objectStore('state').get('state')
        return state?.snapshotChunks ? null : tx.objectStore('log').getAll(null, FIRST_RECORDS)
      },
    )
    if (first === null) return undefined
    const entries = first.flatMap((record) => recordEntries((record.last - record.count + 1) as Zxid, record) ?? [])
    if (isUsed(entries)) return undefined
    const log = await readAndClose(db, { demandReadable }, journals)
    // Entries seem to be lost if the running tab has moved its journal between the two reads.
    return log?.demoted ? undefined : log
  } finally {
    db.close()
  }
}

/**
 * Calls `read` only once for a closed tab's log, and stores the result beside the log. A claim by
 * any release invalidates it, by raising the incarnation. But it misses a deleted journal, later
 * damage, and the last writes of an owner that has lost its lock.
 */
async function storedSummary(db: Database, read: () => Promise<Summary | null>): Promise<Summary | null> {
  const untyped = db as unknown as IDBPDatabase
  const [identity, stored]: [IdentityRecord?, Summary?] = await transact(
    () => untyped.transaction(['identity', 'state']),
    (tx) => Promise.all([tx.objectStore('identity').get('identity'), tx.objectStore('state').get(SUMMARY_KEY)]),
  )
  if (stored && stored.incarnation === identity?.incarnation) return stored
  const summary = await read()
  // If this fails, as on a full disk, the next survey reads the log again.
  if (summary !== null)
    await transact(
      () => untyped.transaction('state', 'readwrite', { durability: 'relaxed' }),
      ({ store }) => store.put(summary, SUMMARY_KEY),
    ).catch(swallow())
  return summary
}

/** Reads a log without its snapshot. Returns null if the database has no identity. */
async function readSummary(db: Database, options: SurveyOptions): Promise<Summary | null> {
  const recovered = await readWithJournal(db, { ...options, snapshot: false }, options.journals)
  if (recovered === null) return null
  const config = recovered.entries.findLast((entry) => entry.kind === 'config') ?? recovered.baseConfig
  return {
    currentEpoch: recovered.currentEpoch,
    last: recovered.entries.at(-1)?.zxid ?? recovered.base,
    incarnation: recovered.incarnation,
    committed: recovered.committed,
    config: config && { ...config, bytes: owned(config.bytes) },
    voter: false,
    demoted: recovered.demoted,
    forked: recovered.forkedFrom !== undefined,
    unused: recovered.base === ZXID_NONE && options.isUnused?.(recovered) === true,
  }
}

/**
 * A voter that has lost entries comes after a longer log, whose tab then brings it up to date. The
 * highest id breaks a tie, as in an election. Otherwise an adopted replica would win, and its
 * handover would suspend the page just after it has opened.
 */
const byPreference = (a: IdentityCandidate, b: IdentityCandidate): number =>
  Number(b.voter && !b.demoted) - Number(a.voter && !a.demoted) ||
  byNewestEntries(a, b) ||
  Number(b.voter) - Number(a.voter) ||
  b.local.identity.replica - a.local.identity.replica

export const byNewestEntries = (a: IdentityCandidate, b: IdentityCandidate): number =>
  b.currentEpoch - a.currentEpoch || b.last - a.last

/**
 * Chooses among ensembles with the same name: one that is running in this browser, or else the one
 * whose log has the newest entries. Ignores ensembles in `excluded`, and those with neither a
 * running replica nor a readable log. Returns null if there is none.
 */
export function chooseEnsemble(
  local: readonly LocalIdentity[],
  free: readonly IdentityCandidate[],
  excluded: ReadonlySet<EnsembleId> = new Set(),
): EnsembleId | null {
  const fits = ({ ensemble }: Identity): boolean => !excluded.has(ensemble)
  const running = local.flatMap(({ lock, identity }) => (lock === null && fits(identity) ? [identity.ensemble] : []))
  const logs = free.filter((one) => fits(one.local.identity)).sort(byNewestEntries)
  const first = logs.find(({ local: one }) => running.includes(one.identity.ensemble)) ?? logs[0]
  // If no running ensemble has a free log to compare, choose the running one with the lowest id.
  if (running.length > 0 && (first === undefined || !running.includes(first.local.identity.ensemble))) {
    return running.sort()[0] ?? null
  }
  return first?.local.identity.ensemble ?? null
}
