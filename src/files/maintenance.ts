import { swallow } from '../base/debug.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'
import { COPIES } from './copies.ts'
import { type FileUse, findUses } from './file-use.ts'
import { announceHolder, changeHolders, type Holder, listHolders, updateHolder } from './holders.ts'
import { type FileRecord, recordPath } from './records.ts'
import { forgetFetchers } from './sources.ts'
import type { SpareCopies } from './spare-copies.ts'
import { type FileStore, idsOf } from './store.ts'

/** How often the stored files are compared with their znodes, in milliseconds. */
const EVERY = 10_000
/**
 * With many files, the pause between rounds is REST_SHARE times as long as listing them took, up to
 * REST_MAX milliseconds.
 */
const REST_SHARE = 10
const REST_MAX = 60_000
/**
 * If a browser that stores a file has been offline for this many milliseconds, the file is copied
 * to another browser. That leaves enough time for a page to reload. It is also the time after which
 * an offline replica loses its vote in the ensemble.
 */
const AWAY_MAX = 30_000

export interface MaintenanceParts {
  /**
   * This browser's entry in the registry of browsers that store files, without its free space
   * (`room`).
   */
  readonly about: Omit<Holder, 'room'>
  readonly store: FileStore
  readonly spares: SpareCopies
  readonly clock: Clock
  /** Returns the zxid that the replica has applied, or 0 if that is unknown. */
  readonly applied: () => number
  /** Returns the current session. When it ends, the next call returns a new one. */
  readonly client: () => ZnodeClient
  readonly signal: AbortSignal
}

/**
 * The background loop for this browser's files. Each round announces the browser as a *holder* (one
 * that stores files), removes the files that no task refers to, and re-replicates those with too
 * few copies. Runs until `signal` aborts. The caller ensures that only one worker per browser runs
 * it.
 */
export async function maintainFiles(parts: MaintenanceParts): Promise<void> {
  const { about, store, clock, signal } = parts
  const repairs = new Repairs(parts)
  // The session in which this browser's ephemeral holder node was created, and the free space that
  // the node reports.
  let announced: ZnodeClient | null = null
  let announcedRoom = 0
  // The zxid before the last round that left nothing to do. Only a write can change that.
  let settledAt = 0
  for (;;) {
    let took = 0
    try {
      const client = parts.client()
      const holder = { ...about, room: await store.room() }
      // The free space is announced again only if it has changed by more than a tenth.
      const hasChanged = Math.abs(holder.room - announcedRoom) > announcedRoom / 10
      const isKnown = announced === client && (!hasChanged || (await updateHolder(client, holder, signal)))
      if (!isKnown) await announceHolder(client, holder, signal)
      if (!isKnown || hasChanged) announcedRoom = holder.room
      announced = client
      const zxid = parts.applied()
      if (zxid !== 0 && zxid === settledAt) {
        await sleep(clock, EVERY, signal)
        continue
      }
      const began = clock.now()
      const ids = await idsOf(store)
      took = clock.now() - began
      const uses = await removeUnused(client, store, ids)
      // Each browser that downloads a large file registers a znode, so that these browsers can
      // relay the file to each other. Delete these znodes for the files that were removed.
      await forgetFetchers(client, (id) => uses.get(id)?.kind === 'unused')
      const present = new Set((await listHolders(client, signal)).map(({ browser }) => browser))
      // The write of its node makes the dispatcher look again at the tasks that wait for files.
      if (await adoptFiles(parts, client, uses, present)) await updateHolder(client, holder, signal)
      repairs.look(uses, present)
      if (repairs.isIdle && [...uses.values()].every(({ kind }) => kind === 'used')) settledAt = zxid
    } catch (error) {
      // The session may have ended, or the disk may have failed. The next round tries again.
      if (signal.aborted) throw error
    }
    await sleep(clock, Math.min(REST_MAX, Math.max(EVERY, REST_SHARE * took)), signal)
  }
}

/**
 * Removes those of these files that no task refers to and no page is adding. Returns for each file
 * whether it is in use and, if so, its *record*: the znode that lists the browsers that store it.
 */
export async function removeUnused(
  client: ZnodeClient,
  store: FileStore,
  ids: readonly string[],
): Promise<ReadonlyMap<string, FileUse>> {
  const uses = await findUses(client, ids)
  for (const [id, { kind }] of uses) {
    // Some stores cannot remove a file that is being written or read. The next round tries again.
    if (kind === 'unused') await store.remove(id).catch(swallow())
  }
  return uses
}

/**
 * Makes this browser a holder of the files that it has merely fetched, if none of their holders is
 * online. Returns true if there were any.
 */
async function adoptFiles(
  { about, store }: MaintenanceParts,
  client: ZnodeClient,
  uses: ReadonlyMap<string, FileUse>,
  present: ReadonlySet<string>,
): Promise<boolean> {
  let hasAdopted = false
  for (const [id, use] of uses) {
    if (use.kind !== 'used' || use.record.holders.some((browser) => present.has(browser))) continue
    if ((await store.find(id, 'lookup')) === null) continue
    await changeHolders(client, id, (holders) => [...holders, about.browser])
    hasAdopted = true
  }
  return hasAdopted
}

/** Copies a file to another browser once it has had too few copies for a while. */
class Repairs {
  readonly #parts: MaintenanceParts
  /** For each under-replicated file, the time when that was first noticed. */
  readonly #tooFewCopiesSince = new Map<string, number>()
  #running = false

  constructor(parts: MaintenanceParts) {
    this.#parts = parts
  }

  get isIdle(): boolean {
    return this.#tooFewCopiesSince.size === 0
  }

  /** Finds the files that this browser must copy now, and starts copying them in the background. */
  look(uses: ReadonlyMap<string, FileUse>, present: ReadonlySet<string>): void {
    const { about, clock } = this.#parts
    const now = clock.now()
    const due = new Map<string, FileRecord>()
    for (const id of this.#tooFewCopiesSince.keys()) if (!uses.has(id)) this.#tooFewCopiesSince.delete(id)
    for (const [id, use] of uses) {
      if (use.kind !== 'used') continue
      const { record } = use
      const living = record.holders.filter((browser) => present.has(browser))
      // Enough browsers have the file, or there is no other browser to copy it to.
      if (living.length >= COPIES || present.size <= living.length) {
        this.#tooFewCopiesSince.delete(id)
        continue
      }
      const since = this.#tooFewCopiesSince.get(id) ?? now
      this.#tooFewCopiesSince.set(id, since)
      // A file that never had a second copy gets one now. Otherwise wait, because the missing
      // holder may come back.
      const isDue = record.holders.length < COPIES || now - since >= AWAY_MAX
      // Only the first online holder makes the copy.
      if (isDue && living[0] === about.browser) due.set(id, record)
    }
    if (due.size === 0 || this.#running) return
    this.#running = true
    void this.#repair(due, present).finally(() => {
      this.#running = false
    })
  }

  /** Copies each file to another browser, which replaces the holders that are not `present`. */
  async #repair(due: ReadonlyMap<string, FileRecord>, present: ReadonlySet<string>): Promise<void> {
    const { spares, signal } = this.#parts
    for (const [id, { size, digest, holders, owner }] of due) {
      if (signal.aborted) return
      const lost = holders.filter((browser) => !present.has(browser))
      const purpose = owner === recordPath(id) ? 'spare input' : 'spare result'
      // The next round finds out what is still missing.
      await spares.make({ id, size, digest }, { signal, lost, purpose }).catch(swallow())
    }
  }
}
