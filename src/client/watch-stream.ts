import type { Zxid } from '../base/zxid.ts'
import type { WatchNotice } from './api.ts'
import { EventBuffer } from './event-buffer.ts'
import type { WatchMode } from './watch-registry.ts'

/**
 * The most notices that are buffered for a slow reader. Beyond that, it gets `lost` and `resync`
 * instead.
 */
const NOTICES_MAX = 4096

/** The async iterator that `watch()` returns: the changes that a persistent watch reports. */
export class WatchStream extends EventBuffer<WatchNotice> {
  /** The watched path, relative to the client's chroot. */
  readonly path: string
  readonly mode: WatchMode
  /** True if the stream carries over into the client's next session. */
  readonly isLasting: boolean
  readonly #listener: ((notice: WatchNotice) => void) | undefined

  /**
   * `released` is called once, when the stream has ended, by its reader or its client. If there is
   * a `listener`, it gets the notices instead of the reader.
   */
  constructor(
    path: string,
    mode: WatchMode,
    isLasting: boolean,
    released: () => void,
    listener?: (notice: WatchNotice) => void,
  ) {
    const overflow = ({ zxid }: WatchNotice): readonly WatchNotice[] => [
      { type: 'lost', path, zxid },
      { type: 'resync', path, zxid },
    ]
    super([], NOTICES_MAX, overflow, released)
    this.path = path
    this.mode = mode
    this.isLasting = isLasting
    this.#listener = listener
  }

  override push(notice: WatchNotice): void {
    if (this.#listener === undefined) super.push(notice)
    else this.#listener(notice)
  }

  /**
   * Pushes a notice about the connection. `lost`: it is broken. `resumed`: it is back, and all
   * missed changes were delivered. `resync`: it is back, but the reader must read the nodes again.
   */
  interrupted(type: 'lost' | 'resumed' | 'resync', zxid: Zxid): void {
    this.push({ type, path: this.path, zxid })
  }
}
