// Replicates a file to another browser: chooses the browser, and asks it to fetch and store the
// file (a `keep` request). A *holder* is a browser or gateway (an always-on replica in Node) that
// stores files for the ensemble. It announces itself with an ephemeral znode. A holder's `room` is
// its free space in bytes, and `lasting` is true for a gateway. `links` are the open connections to
// other browsers. *Maintenance* is the background loop that replaces lost copies.
import { hasCode, KeeperError } from '../base/errors.ts'
import { abortError, unlessAborted } from '../client/abort.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { CopyPurpose } from './api.ts'
import type { FileLinks } from './file-links.ts'
import { type Holder, listHolders } from './holders.ts'
import type { FileKey } from './messages.ts'
import { pieceCount } from './pieces.ts'

/**
 * The replication factor: maintenance copies a file again if fewer browsers than this store it.
 * `FileHost.copy` does not use this number; it makes one copy in another browser, if there is one.
 */
export const COPIES = 2
/**
 * The timeout in milliseconds if a page is waiting for the copy. It applies twice: to connecting to
 * the other browser, and to that browser's start of the copy. A browser that is running needs less
 * time than this.
 */
export const SOON = 1200

export interface CopyParts {
  readonly client: ZnodeClient
  readonly links: FileLinks
  readonly signal: AbortSignal
  readonly onProgress?: (bytes: number) => void
  /**
   * How long another browser may take to answer, in milliseconds. If none does, maintenance copies
   * the file later.
   */
  readonly within?: number | undefined
  /** Browsers that will probably need the file. */
  readonly prefer?: readonly string[] | undefined
  readonly purpose?: CopyPurpose | undefined
  readonly fetcher?: Fetcher
}

/** The first browser that fetches the file for its own use. A copy there costs no further bytes. */
export interface Fetcher {
  browser?: string
  onFound?: () => void
}

export const isSpare = (purpose: CopyPurpose | undefined): boolean => purpose !== undefined && purpose !== 'delivery'

/**
 * Returns the browsers that could store a copy of `size` bytes, except for those in `has`, which
 * already have the file. Browsers that are full, or have recently stopped answering, are left out.
 */
export async function otherHolders(
  { client, links, signal }: Pick<CopyParts, 'client' | 'links' | 'signal'>,
  has: readonly string[],
  size: number,
): Promise<readonly Holder[]> {
  const holders = new Map((await listHolders(client, signal)).map((holder) => [holder.browser, holder]))
  // Browsers announce themselves as holders only once the ensemble has files. So that the first
  // file can be copied, connected browsers count as well. Their free space is not known yet.
  for (const { peer } of links.all())
    if (!holders.has(peer.browser))
      holders.set(peer.browser, { ...peer, room: Number.POSITIVE_INFINITY, lasting: false })
  return [...holders.values()].filter(
    ({ browser }) => !has.includes(browser) && !links.isGone(browser) && !links.isFull(browser, size),
  )
}

/**
 * A browser counts as having enough space if the file takes at most this share of its free space.
 */
const ROOM_SHARE = 0.1
/** A link is slow if another one has been this many times as fast. */
const SLOW_FACTOR = 4

/**
 * Chooses the holder for a copy. In order of importance, it prefers a gateway, enough free space, a
 * browser that is fetching the file and is not slow, one that will need it, a link that is not
 * slow, an open one, and few copies in progress. Ties are broken round-robin, so that no single
 * uplink has to serve all files.
 */
function chooseHolder(holders: readonly Holder[], size: number, parts: CopyParts): Holder | undefined {
  const { links, prefer, fetcher } = parts
  const linked = new Map(links.all().map((link) => [link.peer.browser, link]))
  const rateOf = (browser: string): number => linked.get(browser)?.rate ?? 0
  const fastest = Math.max(...holders.map(({ browser }) => rateOf(browser)))
  const isSlow = (browser: string): boolean => rateOf(browser) > 0 && SLOW_FACTOR * rateOf(browser) < fastest
  // One number per criterion, compared in order; higher is better. `turns` numbers the choices made
  // so far, so the last criterion prefers the browser that was chosen longest ago.
  const ranks = ({ browser, lasting, room }: Holder): readonly number[] =>
    [
      lasting,
      Math.min(room * ROOM_SHARE, size),
      browser === fetcher?.browser && !isSlow(browser),
      prefer?.includes(browser) === true,
      !isSlow(browser),
      linked.has(browser),
    ]
      .map(Number)
      .concat(-(linked.get(browser)?.copies ?? 0), -(links.turns.get(browser) ?? 0))
  const compare = (a: readonly number[], b: readonly number[]): number =>
    a.reduce((order, rank, i) => order || (b[i] as number) - rank, 0)
  const [best] = holders.toSorted((a, b) => compare(ranks(a), ranks(b)))
  if (best !== undefined) links.turns.set(best.browser, Math.max(0, ...links.turns.values()) + 1)
  return best
}

/**
 * Copies the file to one browser that is not in `has`, and returns that browser. Returns null if no
 * other browser could be reached or could store it.
 */
export async function copyElsewhere(file: FileKey, has: readonly string[], parts: CopyParts): Promise<Holder | null> {
  const { links, signal, onProgress, within, prefer, purpose, fetcher } = parts
  const asked = new Set<string>()
  const isEligible = ({ browser, lasting }: Holder): boolean =>
    !asked.has(browser) && (purpose !== 'delivery' || lasting || prefer?.includes(browser) === true)
  for (;;) {
    if (signal.aborted) throw abortError(signal)
    const others = (await otherHolders(parts, has, file.size)).filter(isEligible)
    const holder = chooseHolder(others, file.size, parts)
    if (holder === undefined) return null
    const { browser } = holder
    asked.add(browser)
    const link = await links.reach(holder, signal, within)
    const moved = new AbortController()
    const stop = AbortSignal.any([signal, moved.signal])
    // A single piece has already left when a fetcher asks for it.
    if (fetcher && pieceCount(file.size) > 1) {
      fetcher.onFound = () => {
        if (chooseHolder(others, file.size, parts)?.browser === fetcher.browser) moved.abort()
      }
    }
    try {
      if (link === null) throw new KeeperError('ConnectionLoss')
      await unlessAborted(link.copy(file, { signal: stop, onProgress, within, isSpare: isSpare(purpose) }), stop)
      return holder
    } catch (error) {
      if (signal.aborted) throw abortError(signal)
      // If the link was replaced, continue over the new one. The pieces that have arrived are kept.
      const isReplaced = link?.over.aborted && links.all().some(({ peer }) => peer.replica === link.peer.replica)
      if (isReplaced || stop.aborted) {
        asked.delete(browser)
        continue
      }
      // Treat the browser as gone for a while, so that the next copies skip it.
      if (hasCode(error, 'ConnectionLoss')) links.unanswered(browser)
      if (hasCode(error, 'QuotaExceeded')) links.refused(link?.peer ?? holder, file.size)
    }
  }
}
