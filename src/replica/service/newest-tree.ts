// Answers the reads of a page with `offline: true` from the newest committed data in this browser.
// Only a leader can bring a tab's replica up to date, so without one, another tab's log may have
// more. The page's worker then builds a second, read-only tree from that log.
import { swallow } from '../../base/debug.ts'
import { makeZxid, type Zxid } from '../../base/zxid.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import { answered } from '../../storage/answered.ts'
import { liveDatabases } from '../../storage/forgotten.ts'
import type { JournalFiles } from '../../storage/journal-files.ts'
import { databaseName, type Identity, identityOf } from '../../storage/names.ts'
import { type LogHead, peekHead, peekLog } from '../../storage/peek.ts'
import { partingPoint } from '../../zab/lineage.ts'
import { demandReadable } from '../bootstrap.ts'
import { deliverRecovered } from '../delivery.ts'

/** A tree before this zxid has only the records that create the ensemble. */
const FIRST_DATA = makeZxid(1, 0)
/** A read looks at the other logs again if the last look is this old, in milliseconds. */
const LOOK_EVERY = 2000
/** A log that keeps growing is loaded again and again, but only for this share of the time. */
const LOADING_SHARE = 0.1
/** How long a read waits for another log to load, in milliseconds. */
const LOAD_WITHIN = 30_000
/** How often a log is loaded in vain before it is skipped until it changes. */
const ATTEMPTS = 3

type Tree = Pick<ReplicaServer, 'applied' | 'answerOffline'>

export interface NewestTreeParts {
  readonly databases: IDBFactory
  readonly journals: JournalFiles
  /** The ensemble's name, and the page's own replica with its tree. */
  readonly name: string
  readonly self: Identity
  readonly own: Tree
  /** Creates an empty state machine. */
  newServer(): ReplicaServer
  /** The wall clock in milliseconds, which also advances while the machine sleeps. */
  wall(): number
}

interface Log extends LogHead {
  readonly database: string
  /** True if the log's replica has set a history aside, and so has followed the one that won. */
  readonly hasCopy: boolean
}

const conflict = (a: Log, b: Log): boolean =>
  (partingPoint({ ...a, last: a.committed }, { ...b, last: b.committed }) ?? 0) < Math.min(a.committed, b.committed)

/** Incarnations follow the clock, so a leader that was restored from a backup has the latest. */
const lastLed = ({ lineage }: Log): number => Math.max(0, ...lineage.map(({ incarnation }) => incarnation))

/**
 * True if `other` shows that the ensemble has continued without the history of `log`. A log that
 * was set aside and is still empty does not show which history has won, so it rules out all others.
 */
function isSetAside(log: Log, other: Log): boolean {
  if (other.hasCopy && other.committed === 0) return !log.hasCopy
  return conflict(log, other) && (Number(other.hasCopy) - Number(log.hasCopy) || lastLed(other) - lastLed(log)) > 0
}

export class NewestTree {
  readonly #parts: NewestTreeParts
  /** The tree that was built from another log, and that log's head at the time. */
  #other: { readonly log: Log; readonly tree: Tree } | null = null
  /** True if the own log is forgotten or replaced, or has a history that was set aside. */
  #isOwnHidden = false
  #isServing = false
  #isClosed = false
  /** The latest look at the logs, and the times between which it need not be repeated. */
  #look: Promise<void> = Promise.resolve()
  #fresh = { from: 0, until: 0 }
  /** The pending reads of heads. One that a frozen tab blocks is not started again. */
  readonly #peeks = new Map<string, Promise<LogHead | null>>()
  /** For each log, how often it was loaded with this recorded commit. */
  readonly #loads = new Map<string, { readonly committed: Zxid; readonly count: number }>()

  constructor(parts: NewestTreeParts) {
    this.#parts = parts
  }

  /** Call it when the replica's state changes. A replica that serves clients has caught up. */
  changed({ serving }: { readonly serving: boolean }): void {
    this.#isServing = serving
    if (!serving) return
    this.#other = null
    this.#isOwnHidden = false
    this.#loads.clear()
    this.#fresh = { from: 0, until: 0 }
  }

  /** Call it when the replica has ended. No read is answered afterwards. */
  close(): void {
    this.#isClosed = true
  }

  /**
   * Answers like `ReplicaServer.answerOffline`. All answers are null if this browser has no data,
   * because an empty tree would report every node as missing.
   */
  async answer(packets: readonly Uint8Array[]): Promise<readonly (Uint8Array | null)[]> {
    if (!this.#isServing && !this.#isClosed) await this.#refresh()
    const other = this.#other?.tree
    const tree = other !== undefined && other.applied > this.#ownZxid ? other : this.#parts.own
    const hasData = !this.#isClosed && Math.max(this.#ownZxid, other?.applied ?? 0) >= FIRST_DATA
    return packets.map((packet) => (hasData ? (tree.answerOffline?.(packet) ?? null) : null))
  }

  get #ownZxid(): number {
    return this.#isOwnHidden ? 0 : this.#parts.own.applied
  }

  #refresh(): Promise<void> {
    const { wall } = this.#parts
    const from = wall()
    if (from >= this.#fresh.from && from < this.#fresh.until) return this.#look
    const fresh = { from: 0, until: Number.POSITIVE_INFINITY }
    this.#fresh = fresh
    const look = this.#lookAtLogs().finally(() => {
      fresh.from = from
      fresh.until = wall() + Math.min(LOAD_WITHIN, Math.max(LOOK_EVERY, (wall() - from) / LOADING_SHARE))
    })
    // If the other logs cannot be read, the trees that this worker has still answer.
    this.#look = answered(look, LOAD_WITHIN).catch(swallow())
    return this.#look
  }

  async #lookAtLogs(): Promise<void> {
    const { name, self, databases, journals, newServer } = this.#parts
    const own = databaseName(name, self)
    const logs = await this.#readableLogs()
    if (this.#isServing) return
    if (logs === null) {
      this.#isOwnHidden = true
      this.#other = null
      return
    }
    const isValid = (log: Log): boolean => !logs.some((other) => isSetAside(log, other))
    this.#isOwnHidden = logs.some((log) => log.database === own && !isValid(log))
    if (this.#other !== null && !isValid(this.#other.log)) this.#other = null
    const others = logs.filter((log) => log.database !== own && isValid(log))
    for (const log of others.sort((a, b) => b.committed - a.committed)) {
      const { database, committed } = log
      const newest = Math.max(this.#ownZxid, this.#other?.tree.applied ?? 0)
      if (committed <= newest) return
      const loads = this.#loads.get(database)
      const count = loads?.committed === committed ? loads.count : 0
      if (count === ATTEMPTS) continue
      this.#loads.set(database, { committed, count: count + 1 })
      try {
        const recovered = await peekLog(databases, database, journals, demandReadable)
        if (this.#isServing) return
        if (recovered === null || recovered.committed <= newest) continue
        const tree = newServer()
        tree.restore(recovered.base, recovered.snapshot)
        deliverRecovered(tree, recovered)
        this.#other = { log, tree }
      } catch (error) {
        // The log is damaged, or of a newer release, so the next one is the best.
        swallow()(error)
      }
    }
  }

  /**
   * Returns this ensemble's logs, including the own one. Returns null if the page's own log is
   * forgotten, or if a fork has replaced the ensemble in this browser.
   */
  async #readableLogs(): Promise<Log[] | null> {
    const { name, self, databases } = this.#parts
    const live = await liveDatabases(databases)
    const names = live.filter((database) => identityOf(name, database) !== null)
    if (!names.includes(databaseName(name, self))) return null
    if (names.length === 1) return []
    const read = async (database: string): Promise<Log[]> => {
      const head = await answered(this.#peek(database)).catch(swallow(null))
      return head === null ? [] : [{ ...head, database, hasCopy: live.includes(`${database}/aside`) }]
    }
    const logs = (await Promise.all(names.map(read))).flat()
    if (logs.some(({ parent }) => parent === self.ensemble)) return null
    return logs.filter(({ database }) => identityOf(name, database)?.ensemble === self.ensemble)
  }

  #peek(database: string): Promise<LogHead | null> {
    const { databases, journals } = this.#parts
    const peek =
      this.#peeks.get(database) ?? peekHead(databases, database, journals).finally(() => this.#peeks.delete(database))
    this.#peeks.set(database, peek)
    return peek
  }
}
