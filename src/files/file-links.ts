import type { ReplicaId } from '../base/ids.ts'
import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { FileLink, type FilePeer, type LinkParts } from './file-link.ts'
import { Uplink } from './uplink.ts'

export interface FileLinksParts {
  readonly clock: Clock
  /** Answers a peer's request. `ready` resolves when it can do so without waiting. */
  readonly answer: LinkParts['answer']
  readonly ready: LinkParts['ready']
  readonly isWanted: LinkParts['isWanted']
  /** Returns true while the ensemble is applying writes, so that transfers can yield to them. */
  readonly isWriting: () => boolean
  /** Called when a member has violated the protocol, and its link was closed. */
  readonly blame: (peer: ReplicaId, reason: string) => void
  /** Called once for each browser that turns out to have no space for a copy. */
  readonly onFull?: (peer: ReplicaId) => void
  /**
   * Tells the page which members it must stay connected to. Called with the whole list when a
   * member is added, and then every 15 seconds until the list is empty.
   */
  readonly need: (peers: readonly ReplicaId[]) => void
}

/**
 * The minimum time for which a link stays needed after its last request, in milliseconds. It is
 * also the interval at which expired needs are removed.
 */
const NEEDED_FOR = 15_000
/**
 * The connect timeout in milliseconds. It is long, because a hidden page performs only one step of
 * the WebRTC negotiation per second.
 */
const REACH_WITHIN = 20_000
/** How often `reach` polls for a link, in milliseconds. */
const LOOK_EVERY = 200
/**
 * How long a browser that did not answer counts as gone, in milliseconds, unless it sends something
 * earlier. The ensemble needs about ten seconds to detect a crash.
 */
const GONE_FOR = 15_000

/**
 * The pool of links over which this browser exchanges files with members (replicas of the ensemble)
 * in other browsers. This code runs in a worker, and only its page can open connections. So it
 * reports which links are *needed*, and the page opens them. It also tracks which browsers have
 * stopped answering, or are full.
 */
export class FileLinks {
  /**
   * For each browser, a counter value that shows when it was last chosen to store a copy of a file.
   * copies.ts uses it to spread the copies round robin.
   */
  readonly turns = new Map<string, number>()
  readonly #parts: FileLinksParts
  /** The congestion control that all links share. */
  readonly #uplink: Uplink
  readonly #links = new Set<FileLink>()
  /** The members to which a link is needed, each with the time when that need expires. */
  readonly #needed = new Map<ReplicaId, number>()
  /** The browsers that count as gone, and until when. */
  readonly #gone = new Map<string, number>()
  /** For each browser that has lacked space: the size of that file, and when to ask it again. */
  readonly #full = new Map<string, { readonly size: number; readonly until: number }>()
  #stopTimer: (() => void) | null = null

  constructor(parts: FileLinksParts) {
    this.#parts = parts
    this.#uplink = new Uplink(parts.clock, parts.isWriting)
  }

  /** Adds a link for a channel that has opened. */
  opened(link: ByteChannel, peer: FilePeer): void {
    const { answer, ready, isWanted, blame } = this.#parts
    this.#gone.delete(peer.browser)
    const made: FileLink = new FileLink(link, {
      peer,
      uplink: this.#uplink,
      answer,
      ready,
      isWanted,
      blame: (reason) => blame(peer.replica, reason),
      used: () => this.#need(peer.replica),
      heard: () => this.#gone.delete(peer.browser),
      silent: () => this.unanswered(peer.browser),
      closed: () => this.#links.delete(made),
    })
    this.#links.add(made)
  }

  /**
   * Returns all links, sorted by preference. Links to the browsers of the peers in `first` come
   * first, in that order. Among several links to one such browser, the link to the peer's own
   * replica comes first. Links to browsers that count as gone come last.
   */
  all(first: readonly FilePeer[] = []): readonly FileLink[] {
    const rank = ({ peer }: FileLink): number => {
      const at = first.findIndex(({ browser }) => browser === peer.browser)
      if (this.isGone(peer.browser)) return first.length + 1
      return at < 0 ? first.length : at + (first[at]?.replica === peer.replica ? 0 : 0.5)
    }
    return [...this.#links].sort((a, b) => rank(a) - rank(b))
  }

  /** Marks a browser as gone, because it did not answer or could not be reached. */
  unanswered(browser: string): void {
    this.#gone.set(browser, this.#parts.clock.now() + GONE_FOR)
  }

  /** True if the browser has recently failed to answer, and has sent nothing since. */
  isGone(browser: string): boolean {
    const until = this.#gone.get(browser)
    return until !== undefined && this.#parts.clock.now() < until
  }

  /** Notes that the peer's browser had no space for a file of `size` bytes. */
  refused({ browser, replica }: FilePeer, size: number): void {
    if (!this.#full.has(browser)) this.#parts.onFull?.(replica)
    this.#full.set(browser, { size, until: this.#parts.clock.now() + GONE_FOR })
  }

  /**
   * True if the browser has recently had no space for a file of this size, or for a smaller one.
   */
  isFull(browser: string, size: number): boolean {
    const full = this.#full.get(browser)
    return full !== undefined && size >= full.size && this.#parts.clock.now() < full.until
  }

  /**
   * Returns a link to any member in the peer's browser. If there is none, it asks the page to
   * connect to the peer's replica. Returns null if no link opens in `within` milliseconds.
   */
  async reach(peer: FilePeer, signal: AbortSignal, within: number = REACH_WITHIN): Promise<FileLink | null> {
    const { clock } = this.#parts
    const until = clock.now() + within
    for (;;) {
      const link = this.all([peer]).find((one) => one.peer.browser === peer.browser)
      if (link !== undefined) return link
      if (clock.now() >= until) return null
      this.#need(peer.replica)
      await sleep(clock, LOOK_EVERY, signal)
    }
  }

  close(): void {
    for (const link of [...this.#links]) link.close('closed')
    this.#stopTimer?.()
  }

  #need(peer: ReplicaId): void {
    const isNew = !this.#needed.has(peer)
    this.#needed.set(peer, this.#parts.clock.now() + NEEDED_FOR)
    if (isNew) this.#updateNeeds()
  }

  /** Reports the needed members to the page, and schedules the removal of expired needs. */
  #updateNeeds(): void {
    this.#parts.need([...this.#needed.keys()])
    if (this.#stopTimer !== null || this.#needed.size === 0) return
    this.#stopTimer = this.#parts.clock.after(NEEDED_FOR, () => {
      this.#stopTimer = null
      const now = this.#parts.clock.now()
      for (const [peer, until] of this.#needed) if (until <= now) this.#needed.delete(peer)
      this.#updateNeeds()
    })
  }
}
