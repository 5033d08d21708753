import { ElapsedTime } from '../../base/elapsed-time.ts'
import type { Platform } from '../api.ts'

/**
 * If no tick came for this many milliseconds, the worker slept, and its links may be dead. Browsers
 * give up a connection whose other side is silent for 15 s.
 */
const ASLEEP_MS = 5000
/**
 * Frames that arrived during the sleep are read within this number of milliseconds after it. They
 * do not show that a link is alive now.
 */
const BACKLOG_MS = 500
/**
 * A link on which nothing arrives for this number of milliseconds counts as dead: a leader and its
 * learners (followers and observers) exchange four heartbeats a second, and a sleep ends any lull.
 */
const SILENCE_MS = 750
/** Time between two ticks, in milliseconds. */
export const TICK_MS = 250

interface Link {
  received: boolean
  readonly close: (reason: string) => void
  readonly ticked: (() => void) | undefined
}

/**
 * Closes the links that did not survive a sleep of this worker. The other side has given them up,
 * but this side would consider them open for another 15 s, and its page would show stale data
 * meanwhile. Once closed, they are redialed immediately.
 *
 * A worker that was only busy looks the same at first, but heartbeats still arrive on the links to
 * its leader or its learners, so these stay open. Links without heartbeats, as between two
 * followers, are closed and redialed even if they are alive.
 */
export class StaleLinkCloser {
  readonly #every: Platform['every']
  readonly #time: ElapsedTime
  readonly #links = new Set<Link>()
  #stop: (() => void) | null = null
  #tickedAt = 0
  #wokeAt = 0
  /** The links that were open when the worker woke, until it is clear which of them are alive. */
  #doubted: readonly Link[] = []
  /**
   * True once the backlog from the sleep is read, so that a frame proves that its link is alive.
   */
  #isListening = false

  constructor(platform: Pick<Platform, 'now' | 'wall' | 'every'>) {
    this.#every = platform.every
    this.#time = new ElapsedTime(platform)
  }

  /**
   * Monitors a link. The caller must call `received` for each frame, and `closed` when it has
   * ended. `ticked` is called on each tick, so that the link's other checks need no timer.
   */
  add(
    close: (reason: string) => void,
    ticked?: () => void,
  ): { readonly received: () => void; readonly closed: () => void } {
    const link: Link = { received: true, close, ticked }
    this.#links.add(link)
    if (this.#stop === null) {
      this.#tickedAt = this.#time.now()
      this.#stop = this.#every(TICK_MS, () => this.#tick())
    }
    return {
      received: () => {
        link.received = true
      },
      closed: () => {
        this.#links.delete(link)
        if (this.#links.size > 0) return
        this.#stop?.()
        this.#stop = null
      },
    }
  }

  #tick(): void {
    const now = this.#time.now()
    if (now - this.#tickedAt >= ASLEEP_MS) {
      this.#wokeAt = now
      this.#doubted = [...this.#links]
      this.#isListening = false
    }
    this.#tickedAt = now
    for (const link of this.#links) link.ticked?.()
    if (this.#doubted.length === 0) return
    if (!this.#isListening && now - this.#wokeAt >= BACKLOG_MS) {
      this.#isListening = true
      for (const link of this.#doubted) link.received = false
    } else if (now - this.#wokeAt >= BACKLOG_MS + SILENCE_MS) {
      const silent = this.#doubted.filter((link) => !link.received && this.#links.has(link))
      this.#doubted = []
      for (const link of silent) link.close('silent since this replica woke')
    }
  }
}
