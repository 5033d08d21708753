import { owned } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { Zxid } from '../../base/zxid.ts'
import type { Recovered, TxnLog } from '../../storage/txn-log.ts'
import type { PeerProgress } from '../../zab/durable-progress.ts'
import type { Entry } from '../../zab/entry.ts'
import { encodeEntries } from '../../zab/entry-codec.ts'
import type { DurableChange } from '../../zab/facts.ts'
import { NOTHING } from '../../zab/known-progress.ts'
import { isSame, type Lineage, readLineage, storedLineage } from '../../zab/lineage.ts'
import type { WitnessWrite } from '../service/service-api.ts'
import {
  configOfServerLog,
  type ServerLogEnd,
  type ServerLogRecord,
  type ServerLogSnapshot,
  snapshotRecord,
} from './records.ts'

/**
 * The initial state of a witness. `accepted` is its accepted epoch, and `epoch` its current one.
 */
export interface WitnessStart {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  /** Identifies this run of the witness. */
  readonly incarnation: number
  readonly accepted: number
  readonly epoch: number
  readonly lineage: Lineage
  readonly last: Zxid
  /** The configuration record in force at `last`. */
  readonly config: Entry | null
  /** True if the witness may have forgotten its promises, and so does not vote for now. */
  readonly demoted: boolean
}

interface Waiting {
  readonly done: () => void
  readonly failed: (why: KeeperError) => void
}

/**
 * Writes that become one record, and complete together. A batch is being filled or is in flight.
 */
interface Batch {
  number: number
  /** The number of the last `confirm` call that was made before the batch was sent. */
  asked: number
  /** True if the batch has anything to store. Otherwise it only answers `confirm` calls. */
  changes: boolean
  snapshot: ServerLogSnapshot | null
  /** The last zxid of the previous record. */
  readonly from: Zxid
  /** The zxid to truncate the log to before the entries are appended, or null. */
  after: Zxid | null
  entries: Entry[]
  readonly waiting: Waiting[]
}

const emptyBatch = (from: Zxid): Batch => ({
  number: 0,
  asked: 0,
  changes: false,
  snapshot: null,
  from,
  after: null,
  entries: [],
  waiting: [],
})

/**
 * Converts a lineage (the leader and start of each epoch) to the form in which a log stores it. A
 * log's `memory` is a durable list with one item for each other replica: what that replica has
 * acknowledged (here NOTHING), and the epochs that it `led`.
 */
const memoryOf = (lineage: Lineage): readonly PeerProgress[] =>
  [...storedLineage(lineage)].map(([id, led]) => ({ id, ...NOTHING, led }))

/**
 * The transaction log of the witness: a voter that runs in a page, but whose log is stored at a
 * signaling server. The page pulls records with `next`, sends them to the server, and reports them
 * stored with `heard`. Another page may take the witness over, so `confirm` checks that none has.
 *
 * A *record* is one atomic append to the server's log. All writes since the last `next` become one
 * record, so a crash preserves a prefix of the writes. The `end` of each record holds the witness's
 * durable state. It omits the full *lineage* (the leader and start of each epoch), because the page
 * knows that.
 */
export class WitnessLog implements TxnLog {
  readonly #start: WitnessStart
  /** The following fields reflect the witness's writes, including those not yet at the server. */
  #accepted: number
  #epoch: number
  /** What the witness has recorded of other voters' progress. It also holds the lineage. */
  #memory: readonly PeerProgress[]
  /** The lineage of the log at the server, including the records in flight. */
  #known: Lineage
  #last: Zxid
  #demoted: boolean
  #committed: Zxid
  /** The configuration records of the log since it was opened, and the one before them. */
  #configs: Entry[]
  #batch: Batch
  /** The batches in flight, oldest first. */
  readonly #sent: Batch[] = []
  #number = 0
  /** The pending `confirm` calls, numbered in order. `#asked` is the latest number. */
  #questions: (Waiting & { readonly number: number })[] = []
  #asked = 0
  #wake: () => void = () => undefined
  /** Once set, all writes fail with this error. */
  #failure: KeeperError | null = null
  onlost: ((why: KeeperError) => void) | null = null

  constructor(start: WitnessStart) {
    this.#start = start
    this.#accepted = start.accepted
    this.#epoch = start.epoch
    this.#memory = memoryOf(start.lineage)
    this.#known = start.lineage
    this.#last = start.last
    this.#committed = start.last
    this.#demoted = start.demoted
    this.#configs = start.config === null ? [] : [start.config]
    this.#batch = emptyBatch(start.last)
  }

  /** Returns the state that the witness's replica starts from. */
  recover(): Recovered {
    const { ensemble, replica, incarnation, accepted, epoch, last, config, demoted } = this.#start
    return {
      ensemble,
      replica,
      incarnation,
      acceptedEpoch: accepted,
      currentEpoch: epoch,
      base: last,
      baseConfig: config,
      snapshot: [],
      entries: [],
      memory: this.#memory,
      demoted,
      committed: last,
    }
  }

  /** The last entry that was written, or is about to be. */
  get last(): Zxid {
    return this.#last
  }

  write(changes: readonly DurableChange[], { committed }: { readonly committed: Zxid }): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    this.#committed = committed
    // A new committed zxid alone causes no record; it is stored with the next change.
    if (changes.length === 0) return Promise.resolve()
    for (const change of changes) this.#change(change)
    return this.#stored()
  }

  /**
   * Resolves when the server has confirmed, after this call, that no other page has written to the
   * log.
   */
  confirm(): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    return new Promise((done, failed) => {
      this.#questions.push({ number: ++this.#asked, done, failed })
      this.#wake()
    })
  }

  /**
   * Handles an acknowledgment from the server. It completes the batches up to the number `stored`.
   * It also completes the `confirm` calls up to the number `asked`, and those that were made before
   * a completed batch was sent. Returns the number of the newest `confirm` call, which may still be
   * pending.
   */
  heard(asked: number, stored = 0): number {
    let answered = asked
    while ((this.#sent[0]?.number ?? Number.POSITIVE_INFINITY) <= stored) {
      const batch = this.#sent.shift() as Batch
      for (const { done } of batch.waiting) done()
      answered = Math.max(answered, batch.asked)
    }
    while ((this.#questions[0]?.number ?? Number.POSITIVE_INFINITY) <= answered) this.#questions.shift()?.done()
    return this.#asked
  }

  /**
   * Completes the batches up to the number `stored`, then waits for the next batch to send.
   * Resolves with null once the log has failed.
   */
  async next(stored: number): Promise<WitnessWrite | null> {
    this.heard(0, stored)
    while (this.#failure === null) {
      const batch = this.#batch
      const last = this.#sent.at(-1)?.asked ?? 0
      // Send a batch if it has changes, or if no batch in flight covers the latest `confirm`.
      if (batch.changes || (this.#questions.at(-1)?.number ?? 0) > last) {
        batch.number = ++this.#number
        batch.asked = this.#asked
        this.#batch = emptyBatch(this.#last)
        this.#sent.push(batch)
        return { number: batch.number, record: batch.changes ? this.#recordOf(batch) : null }
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    return null
  }

  /**
   * Makes the next record a snapshot, which replaces the whole log at the server. `snapshot` must
   * be equivalent to this log, up to its current end.
   */
  replace(snapshot: ServerLogSnapshot): void {
    this.#batch = { ...this.#batch, snapshot, after: null, entries: [] }
    this.#stored().catch(swallow())
  }

  /** Fails all writes, because the connection has closed or another page has written to the log. */
  fail(reason: string): void {
    if (this.#failure !== null) return
    const why = new KeeperError('StorageFailed', reason)
    this.#failure = why
    for (const { failed } of [...this.#sent, this.#batch].flatMap(({ waiting }) => waiting)) failed(why)
    for (const { failed } of this.#questions) failed(why)
    this.#wake()
    this.onlost?.(why)
  }

  /** Does nothing, because the witness has no tree. Snapshots come from the page's replica. */
  saveSnapshot(): Promise<number> {
    return Promise.resolve(0)
  }

  /** Does nothing, because the witness has no tree to back up. */
  keepCopy(): Promise<void> {
    return Promise.resolve()
  }

  usage(): Promise<{ readonly entries: number; readonly bytes: null }> {
    return Promise.resolve({ entries: 0, bytes: null })
  }

  close(): Promise<void> {
    this.fail('closed')
    return Promise.resolve()
  }

  /** Marks the current batch as changed, and resolves when the server has stored it. */
  #stored(): Promise<void> {
    this.#batch.changes = true
    return new Promise((done, failed) => {
      this.#batch.waiting.push({ done, failed })
      this.#wake()
    })
  }

  #change(change: DurableChange): void {
    const batch = this.#batch
    switch (change.kind) {
      case 'append':
        for (const entry of change.entries) {
          batch.entries.push(entry)
          if (entry.kind === 'config') this.#configs.push(entry)
          this.#last = entry.zxid
        }
        return
      case 'truncate':
        batch.entries = batch.entries.filter(({ zxid }) => zxid <= change.zxid)
        if (batch.snapshot === null && change.zxid < (batch.after ?? batch.from)) batch.after = change.zxid
        this.#configs = this.#configs.filter(({ zxid }) => zxid <= change.zxid)
        this.#last = change.zxid
        return
      case 'install': {
        const { zxid: base, config, chunks } = change
        this.#batch = {
          ...batch,
          snapshot: { lineage: [], base, config, chunks, entries: [] },
          after: null,
          entries: [],
        }
        this.#configs = config === null ? [] : [config]
        this.#last = base
        return
      }
      case 'acceptedEpoch':
        this.#accepted = change.epoch
        return
      case 'currentEpoch':
        this.#epoch = change.epoch
        return
      case 'remember':
        this.#memory = change.of
        return
      case 'demoted':
        this.#demoted = change.demoted
        return
      case 'setAside':
        // The leader's history conflicts with this log. That should not happen, because the page
        // compares the logs before it runs the witness. The error ends the witness.
        throw new KeeperError('StorageFailed', 'the logs have diverged')
    }
  }

  /** Encodes a batch as a record, with the witness's current state in its `end`. */
  #recordOf({ snapshot, after, entries }: Batch): ServerLogRecord {
    const lineage = readLineage(this.#memory, this.#epoch)
    // `common` is the index of the last epoch of the lineage that the server already has. To stay
    // small, the record lists only the epochs after it (`begun`), and the newest epoch (`led`).
    const common = lineage.findLastIndex((one) => this.#known.some((other) => isSame(one, other)))
    this.#known = lineage
    const config = this.#configs.at(-1) ?? null
    const end: ServerLogEnd = {
      ensemble: this.#start.ensemble,
      epoch: this.#epoch,
      led: lineage.at(-1) ?? null,
      begun: lineage.slice(common + 1),
      last: this.#last,
      ...(after === null ? {} : { after }),
      witness: {
        replica: this.#start.replica,
        accepted: this.#accepted,
        committed: Math.min(this.#committed, this.#last) as Zxid,
        config: configOfServerLog(config),
        demoted: this.#demoted,
      },
    }
    if (snapshot === null)
      return { snapshot: false, end: JSON.stringify(end), content: [owned(encodeEntries(entries))] }
    const whole = { ...snapshot, lineage, entries: [...snapshot.entries, ...entries] }
    return snapshotRecord(end, whole, false)
  }
}
