import type { ReplicaId } from '../base/ids.ts'
import type { Clock } from '../client/clock.ts'
import { sleep } from '../recipes/deadline.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { FileLink, type FilePeer, type LinkParts } from './file-link.ts'
import { Uplink } from './uplink.ts'

export interface FileLinksParts {
  readonly clock: Clock
  readonly answer: LinkParts['answer']
  readonly ready: LinkParts['ready']
  /** Returns true while the ensemble writes. */
  readonly isWriting: () => boolean
  /** A member has broken the protocol, and its link was closed. */
  readonly blame: (peer: ReplicaId, reason: string) => void
  /**
   * Called with all members that links are needed to: when one is added, and then every 15 seconds
   * until there are none.
   */
  readonly need: (peers: readonly ReplicaId[]) => void
}

/**
 * A link is needed for at least this time after its last request, in milliseconds. Also how often
 * links that are not needed any more are looked for.
 */
const NEEDED_FOR = 15_000
/** How long a connection may take, in milliseconds: hidden pages negotiate at one step a second. */
const REACH_WITHIN = 20_000
/** How often `reach` looks whether there is a link, in milliseconds. */
const LOOK_EVERY = 200
/**
 * A browser that did not answer counts as gone for this time, in milliseconds, unless it sends
 * something before. The ensemble takes some ten seconds to notice that it has crashed.
 */
const GONE_FOR = 15_000

/** The links over which this browser exchanges files with members of other browsers. */
export class FileLinks {
  /** For each browser, the number of the latest copy that it was chosen for. */
  readonly turns = new Map<string, number>()
  readonly #parts: FileLinksParts
  readonly #uplink: Uplink
  readonly #links = new Set<FileLink>()
  /** The members that links are needed to, and until when. */
  readonly #needed = new Map<ReplicaId, number>()
  /** The browsers that count as gone, and until when. */
  readonly #gone = new Map<string, number>()
  #hasTimer = false

  constructor(parts: FileLinksParts) {
    this.#parts = parts
    this.#uplink = new Uplink(parts.clock, parts.isWriting)
  }

  opened(link: ByteChannel, peer: FilePeer): void {
    const { answer, ready, blame } = this.#parts
    this.#gone.delete(peer.browser)
    const made: FileLink = new FileLink(link, {
      peer,
      uplink: this.#uplink,
      answer,
      ready,
      blame: (reason) => blame(peer.replica, reason),
      used: () => this.#need(peer.replica),
      heard: () => this.#gone.delete(peer.browser),
      silent: () => this.unanswered(peer.browser),
      closed: () => this.#links.delete(made),
    })
    this.#links.add(made)
  }

  /**
   * The links to the browsers in `first` come first, in that order, and among these the link to
   * that very replica. Those to browsers that count as gone come last.
   */
  all(first: readonly FilePeer[] = []): readonly FileLink[] {
    const rank = ({ peer }: FileLink): number => {
      const at = first.findIndex(({ browser }) => browser === peer.browser)
      if (this.isGone(peer.browser)) return first.length + 1
      return at < 0 ? first.length : at + (first[at]?.replica === peer.replica ? 0 : 0.5)
    }
    return [...this.#links].sort((a, b) => rank(a) - rank(b))
  }

  /** That browser did not answer, or could not be reached. */
  unanswered(browser: string): void {
    this.#gone.set(browser, this.#parts.clock.now() + GONE_FOR)
  }

  /** Did that browser leave a request unanswered lately, and has it sent nothing since? */
  isGone(browser: string): boolean {
    const until = this.#gone.get(browser)
    return until !== undefined && this.#parts.clock.now() < until
  }

  /**
   * Returns a link to any member of that browser. If there is none, the page connects to the
   * replica. Null: the browser cannot be reached `within` this number of milliseconds.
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
  }

  #need(peer: ReplicaId): void {
    const isNew = !this.#needed.has(peer)
    this.#needed.set(peer, this.#parts.clock.now() + NEEDED_FOR)
    if (isNew) this.#updateNeeds()
  }

  #updateNeeds(): void {
    this.#parts.need([...this.#needed.keys()])
    if (this.#hasTimer || this.#needed.size === 0) return
    this.#hasTimer = true
    this.#parts.clock.after(NEEDED_FOR, () => {
      this.#hasTimer = false
      const now = this.#parts.clock.now()
      for (const [peer, until] of this.#needed) if (until <= now) this.#needed.delete(peer)
      this.#updateNeeds()
    })
  }
}
