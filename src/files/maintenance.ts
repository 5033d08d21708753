import { hasCode } from '../base/errors.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'
import { untilAnswered } from '../recipes/retry.ts'
import { COPIES, copyElsewhere } from './copies.ts'
import type { FileLinks } from './file-links.ts'
import { type FileUse, findUses } from './file-use.ts'
import { announceHolder, type Holder, listHolders, updateHolder } from './holders.ts'
import { encodeRecord, type FileRecord, recordPath } from './records.ts'
import { forgetFetchers } from './sources.ts'
import type { FileStore } from './store.ts'

/** How often the stored files are compared with the tree, in milliseconds. */
const EVERY = 10_000
/** With many files, the pause is so many times as long as it takes to list them, up to REST_MAX. */
const REST_SHARE = 10
const REST_MAX = 60_000
/**
 * If a browser that holds a file has been away for this long, in milliseconds, the file is copied
 * to another one. A page that is reloaded is back by then. A voter loses its vote after the same
 * time.
 */
const AWAY_MAX = 30_000

export interface MaintenanceParts {
  readonly about: Omit<Holder, 'room'>
  readonly store: FileStore
  readonly links: FileLinks
  readonly clock: Clock
  /** Returns the current session. When it ends, the next call returns a new one. */
  readonly client: () => ZnodeClient
  readonly signal: AbortSignal
}

/**
 * Maintains the files of this browser: announces that it keeps files, removes those that no task
 * names any more, and copies those that are in too few browsers to others. Runs until `signal`
 * aborts. The caller makes sure that only one worker of the browser runs this.
 */
export async function maintainFiles(parts: MaintenanceParts): Promise<void> {
  const { about, store, clock, signal } = parts
  const repairs = new Repairs(parts)
  let announced: ZnodeClient | null = null
  let announcedRoom = 0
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
      const began = clock.now()
      const ids = (await store.list()).map(({ id }) => id)
      took = clock.now() - began
      const uses = await removeUnused(client, store, ids)
      await forgetFetchers(client, (id) => uses.get(id)?.kind === 'unused')
      await repairs.look(client, uses)
    } catch (error) {
      // The session has ended, or the disk has failed, for example: the next round tries again.
      if (signal.aborted) throw error
    }
    await sleep(clock, Math.min(REST_MAX, Math.max(EVERY, REST_SHARE * took)), signal)
  }
}

/** Removes those of these files that no task names and no page is adding. */
export async function removeUnused(
  client: ZnodeClient,
  store: FileStore,
  ids: readonly string[],
): Promise<ReadonlyMap<string, FileUse>> {
  const uses = await findUses(client, ids)
  for (const [id, { kind }] of uses) {
    // Some stores cannot remove a file that is being written or read. The next round tries again.
    if (kind === 'unused') await store.remove(id).catch(() => undefined)
  }
  return uses
}

/** Copies files to another browser when they have been in too few for a while. */
class Repairs {
  readonly #parts: MaintenanceParts
  /** For each file that is in too few browsers: since when. */
  readonly #tooFewCopiesSince = new Map<string, number>()
  #running = false

  constructor(parts: MaintenanceParts) {
    this.#parts = parts
  }

  async look(client: ZnodeClient, uses: ReadonlyMap<string, FileUse>): Promise<void> {
    const { about, clock, signal } = this.#parts
    const present = new Set((await listHolders(client, signal)).map(({ browser }) => browser))
    const now = clock.now()
    const due: { readonly id: string; readonly record: FileRecord; readonly version: number }[] = []
    for (const id of this.#tooFewCopiesSince.keys()) if (!uses.has(id)) this.#tooFewCopiesSince.delete(id)
    for (const [id, use] of uses) {
      if (use.kind !== 'used') continue
      const { record, version } = use
      const living = record.holders.filter((browser) => present.has(browser))
      // Enough browsers have it, or all that are here.
      if (living.length >= COPIES || present.size <= living.length) {
        this.#tooFewCopiesSince.delete(id)
        continue
      }
      const since = this.#tooFewCopiesSince.get(id) ?? now
      this.#tooFewCopiesSince.set(id, since)
      // A file that never had a second copy gets one now. Otherwise a browser that has one may
      // still come back.
      const isDue = record.holders.length < COPIES || now - since >= AWAY_MAX
      // The first of the browsers that have the file copies it.
      if (isDue && living[0] === about.browser) due.push({ id, record: { ...record, holders: living }, version })
    }
    if (due.length === 0 || this.#running) return
    this.#running = true
    void this.#repair(client, due).finally(() => {
      this.#running = false
    })
  }

  async #repair(
    client: ZnodeClient,
    due: readonly { readonly id: string; readonly record: FileRecord; readonly version: number }[],
  ): Promise<void> {
    for (const { id, record, version } of due) {
      try {
        const { size, digest, holders } = record
        const copy = await copyElsewhere({ id, size, digest }, holders, { ...this.#parts, client })
        if (copy === null) continue
        const data = encodeRecord({ ...record, holders: [...holders, copy.browser] })
        await untilAnswered(client, (options) => client.setData(recordPath(id), data, { ...options, version }))
      } catch (error) {
        // Another browser has copied it, the task is gone, or there is no room. The next round
        // finds out what is still missing.
        if (hasCode(error, 'SessionExpired', 'Closed', 'Aborted')) return
      }
    }
  }
}
