// Makes the second copies of files that already have their records, so that no work waits for them.
import { swallow } from '../base/debug.ts'
import { unlessAborted } from '../client/abort.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'
import { COPIES, type CopyParts, copyElsewhere, type Fetcher, otherHolders } from './copies.ts'
import type { FileLinks } from './file-links.ts'
import { findUses } from './file-use.ts'
import { changeHolders, type Holder } from './holders.ts'
import { limitConcurrency, TWO_LARGE_FILES, weightOf } from './limit-concurrency.ts'
import type { FileKey } from './messages.ts'

/** How often a copy in progress checks whether a task still refers to its file, in milliseconds. */
const CHECK_EVERY = 1000
/**
 * The least weight of a spare copy, so that small ones leave some of a link's requests to others.
 */
const WEIGHT_MIN = 2

interface SpareParts {
  readonly browser: string
  readonly links: FileLinks
  readonly clock: Clock
  /** Aborts when the host closes. */
  readonly signal: AbortSignal
  /** Runs `act`, and repeats it in a new session if the session expires. */
  readonly inSession: <T>(act: (client: ZnodeClient) => Promise<T>) => Promise<T>
}

interface SpareTerms extends Omit<CopyParts, 'client' | 'links'> {
  /** Holders that have been offline for so long that the copy replaces them. */
  readonly lost?: readonly string[]
}

interface Spare {
  readonly made: Promise<Holder | null>
  /** The terms of the calls that wait for the copy. */
  readonly callers: Set<SpareTerms>
  readonly fetcher: Fetcher
}

/**
 * The queue of one host's spare copies. Results go first, because they stay. Inputs go newest
 * first, because workers take the oldest ones, whose copies would soon be unnecessary.
 */
export class SpareCopies {
  readonly #parts: SpareParts
  readonly #limited = limitConcurrency(TWO_LARGE_FILES, 'newest first')
  readonly #spares = new Map<string, Spare>()

  constructor(parts: SpareParts) {
    this.#parts = parts
  }

  /**
   * Resolves when the record of a file in this browser lists enough holders, no task refers to it,
   * or no other browser takes it. Calls for one file share the copy, and a signal ends only its
   * caller's wait.
   */
  async make(file: FileKey, terms: SpareTerms): Promise<Holder | null> {
    const { made, callers } = this.#spares.get(file.id) ?? this.#start(file, terms)
    callers.add(terms)
    try {
      return await unlessAborted(made, terms.signal)
    } finally {
      callers.delete(terms)
    }
  }

  /** Notes that a browser has requested the file for its own use. */
  fetchedBy(id: string, browser: string): void {
    const fetcher = this.#spares.get(id)?.fetcher
    if (fetcher === undefined || fetcher.browser !== undefined) return
    fetcher.browser = browser
    fetcher.onFound?.()
  }

  #start(file: FileKey, terms: SpareTerms): Spare {
    const { inSession, links } = this.#parts
    const callers = new Set<SpareTerms>()
    const onProgress = (bytes: number): void => {
      for (const caller of callers) caller.onProgress?.(bytes)
    }
    // Each copy has a signal of its own, because thousands of listeners on one are slow.
    const signal = AbortSignal.any([this.#parts.signal])
    const fetcher: Fetcher = {}
    const parts = { ...terms, links, signal, onProgress, fetcher }
    const made = inSession((client) => this.#make(file, { ...parts, client })).finally(() =>
      this.#spares.delete(file.id),
    )
    // If all callers have left, maintenance tries again.
    made.catch(swallow())
    const spare = { made, callers, fetcher }
    this.#spares.set(file.id, spare)
    return spare
  }

  async #make(file: FileKey, parts: SpareTerms & CopyParts): Promise<Holder | null> {
    const { client, purpose, lost = [] } = parts
    if (!(await this.#canImprove(file, parts))) return null
    const weight = Math.max(WEIGHT_MIN, weightOf(file.size))
    const holder = await this.#limited(() => this.#copyWhileUsed(file, parts), weight, purpose === 'spare input')
    if (holder === null) return null
    await changeHolders(client, file.id, (holders) => {
      const others = holders.filter((browser) => !lost.includes(browser))
      // Fetchers ask the last holder first, and a browser that merely had space may be a slow one.
      return holder.lasting ? [...others, holder.browser] : [holder.browser, ...others]
    })
    return holder
  }

  /** True if the file has too few copies, and another browser may take one. */
  async #canImprove({ id, size }: FileKey, parts: SpareTerms & CopyParts): Promise<boolean> {
    const { browser } = this.#parts
    // If this browser has fetched the file from its only holder, that was the second copy.
    const holders = await changeHolders(parts.client, id, (all) => (all.length < COPIES ? [...all, browser] : all))
    if (holders === null || holders.filter((one) => !parts.lost?.includes(one)).length >= COPIES) return false
    return (await otherHolders(parts, [browser], size)).length > 0
  }

  async #copyWhileUsed(file: FileKey, parts: SpareTerms & CopyParts): Promise<Holder | null> {
    const { browser, clock } = this.#parts
    if (!(await this.#canImprove(file, parts))) return null
    if (parts.purpose === 'spare input' && (await isUnused(parts.client, file))) return null
    const stop = new AbortController()
    const signal = AbortSignal.any([parts.signal, stop.signal])
    const untilUnused = async (): Promise<null> => {
      do await sleep(clock, CHECK_EVERY, signal)
      while (!(await isUnused(parts.client, file)))
      return null
    }
    try {
      return await Promise.race([copyElsewhere(file, [browser], { ...parts, signal }), untilUnused()])
    } finally {
      stop.abort()
    }
  }
}

const isUnused = async (client: ZnodeClient, { id }: FileKey): Promise<boolean> =>
  (await findUses(client, [id])).get(id)?.kind === 'unused'
