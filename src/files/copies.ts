// Replicates a file to another browser: chooses the browser, and asks it to fetch and store the
// file (a `keep` request). A *holder* is a browser or gateway (an always-on replica in Node) that
// stores files for the ensemble. It announces itself with an ephemeral znode. A holder's `room` is
// its free space in bytes, and `lasting` is true for a gateway. `links` are the open connections to
// other browsers. *Maintenance* is the background loop that replaces lost copies.
import { hasCode, KeeperError } from '../base/errors.ts'
import { abortError, unlessAborted } from '../client/abort.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { FileLinks } from './file-links.ts'
import { type Holder, listHolders } from './holders.ts'
import type { FileKey } from './messages.ts'
import { noRoom } from './store.ts'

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
const SOON = 1200

export interface CopyParts {
  readonly client: ZnodeClient
  readonly links: FileLinks
  readonly signal: AbortSignal
  readonly onProgress?: (bytes: number) => void
  /**
   * True if a page is waiting for the copy, so other browsers have only `SOON` to answer. If none
   * does, maintenance copies the file once another browser is online.
   */
  readonly soon?: boolean
  /** Browsers that will probably need the file. */
  readonly prefer?: readonly string[]
}

/**
 * Returns the browsers that could store a copy, except for those in `has`, which already have the
 * file. Browsers that have recently stopped answering are left out, even if their holder node still
 * exists.
 */
export async function otherHolders(
  { client, links, signal }: Pick<CopyParts, 'client' | 'links' | 'signal'>,
  has: readonly string[],
): Promise<readonly Holder[]> {
  const holders = new Map((await listHolders(client, signal)).map((holder) => [holder.browser, holder]))
  // Browsers announce themselves as holders only once the ensemble has files. So that the first
  // file can be copied, connected browsers count as well. Their free space is not known yet.
  for (const { peer } of links.all())
    if (!holders.has(peer.browser))
      holders.set(peer.browser, { ...peer, room: Number.POSITIVE_INFINITY, lasting: false })
  return [...holders.values()].filter(({ browser }) => !has.includes(browser) && !links.isGone(browser))
}

/**
 * A browser counts as having enough space if the file takes at most this share of its free space.
 */
const ROOM_SHARE = 0.1

/**
 * Chooses the holder for a copy. In order of importance, it prefers a gateway, enough free space, a
 * browser that will need the file, and an open link. Ties are broken round-robin, so that no single
 * uplink has to serve all files.
 */
function chooseHolder(holders: readonly Holder[], size: number, { links, prefer }: CopyParts): Holder | undefined {
  const linked = new Set(links.all().map(({ peer }) => peer.browser))
  // One number per criterion, compared in order; higher is better. `turns` numbers the choices made
  // so far, so the last criterion prefers the browser that was chosen longest ago.
  const ranks = ({ browser, lasting, room }: Holder): readonly number[] =>
    [lasting, Math.min(room * ROOM_SHARE, size), prefer?.includes(browser) === true, linked.has(browser)]
      .map(Number)
      .concat(-(links.turns.get(browser) ?? 0))
  const compare = (a: readonly number[], b: readonly number[]): number =>
    a.reduce((order, rank, i) => order || (b[i] as number) - rank, 0)
  const [best] = holders.toSorted((a, b) => compare(ranks(a), ranks(b)))
  if (best !== undefined) links.turns.set(best.browser, Math.max(0, ...links.turns.values()) + 1)
  return best
}

/**
 * Throws QuotaExceeded if none of these browsers has space for a file of this size. An empty list
 * is not an error: the file is then stored in this browser only.
 */
export function checkRoom(holders: readonly Holder[], size: number): void {
  const [first] = [...holders].sort((a, b) => b.room - a.room)
  if (first !== undefined && first.room < size) throw noRoom(size - first.room, browserOf(first))
}

const browserOf = ({ replica }: Holder): string => `The browser of replica ${replica}`

/**
 * Copies the file to one browser that is not in `has`, and returns that browser. Returns null if no
 * other browser could be reached or could store it. Rejects with QuotaExceeded instead if one of
 * them was out of space.
 */
export async function copyElsewhere(file: FileKey, has: readonly string[], parts: CopyParts): Promise<Holder | null> {
  const { links, signal, onProgress, soon = false } = parts
  const asked = new Set<string>()
  let refusal: KeeperError | null = null
  for (;;) {
    if (signal.aborted) throw abortError(signal)
    const others = await otherHolders(parts, has)
    const left = others.filter(({ browser }) => !asked.has(browser))
    const holder = chooseHolder(left, file.size, parts)
    if (holder === undefined) {
      if (refusal !== null) throw refusal
      return null
    }
    const { browser } = holder
    asked.add(browser)
    const link = await links.reach(holder, signal, soon ? SOON : undefined)
    try {
      if (link === null) throw new KeeperError('ConnectionLoss')
      await unlessAborted(link.ask({ kind: 'keep', ...file }, onProgress, soon ? SOON : undefined), signal)
      return holder
    } catch (error) {
      if (signal.aborted) throw abortError(signal)
      // The link was replaced, so continue over the new one. The pieces that have arrived are kept.
      if (link?.over.aborted && links.all().some(({ peer }) => peer.replica === link.peer.replica)) {
        asked.delete(browser)
        continue
      }
      // Treat the browser as gone for a while, so that the next copies skip it.
      if (hasCode(error, 'ConnectionLoss')) links.unanswered(browser)
      if (hasCode(error, 'QuotaExceeded')) refusal = error
    }
  }
}
