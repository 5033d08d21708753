import type { Zxid } from '../base/zxid.ts'
import type { Znode } from './znode.ts'

/** How many of the most recently written znodes may have data that is a view into their txn. */
const VIEWS_MAX = 4096
/**
 * The limit on the total size of the buffers behind these views, in bytes. A view retains its whole
 * buffer: a batch of txns, which the in-memory log keeps anyway, up to LIMITS.historyBytesMax.
 */
const BEHIND_BYTES_MAX = 16 * 1024 * 1024
/** V8 stores typed arrays of up to this many bytes on its heap, where a copy is almost free. */
const HEAP_BYTES_MAX = 64

/**
 * Defers copying znode data out of its txn. Recently written data stays a view into the txn's
 * buffer, which is in memory anyway, and is copied only after a few thousand more writes or several
 * MiB. Frequently written data is usually overwritten before that, and allocating a copy takes
 * longer than the rest of applying a txn.
 */
export class RecentData {
  readonly #nodes: ReadonlyMap<string, Znode>
  /**
   * A ring buffer of the writes whose data may still be a view; the oldest is at `#first`. It holds
   * only paths and numbers, so that it does not retain a view that its znode has dropped.
   */
  readonly #paths: string[] = []
  readonly #zxids = new Float64Array(VIEWS_MAX)
  /** The size of the buffer behind each view, or 0 if the previous write shares that buffer. */
  readonly #sizes = new Float64Array(VIEWS_MAX)
  #first = 0
  #count = 0
  #bytesBehind = 0
  #newest: ArrayBufferLike | null = null

  constructor(nodes: ReadonlyMap<string, Znode>) {
    this.#nodes = nodes
  }

  /**
   * Registers that the txn `zxid` writes `view` to the znode at `path`. Returns the data to store
   * in the znode: the view itself, or a copy.
   */
  add(path: string, view: Uint8Array | null, zxid: Zxid): Uint8Array | null {
    if (view === null) return null
    if (view.length <= HEAP_BYTES_MAX) return view.slice()
    if (this.#count === VIEWS_MAX) this.#copyOldest()
    const at = (this.#first + this.#count++) % VIEWS_MAX
    const size = view.buffer === this.#newest ? 0 : view.buffer.byteLength
    this.#newest = view.buffer
    this.#paths[at] = path
    this.#zxids[at] = zxid
    this.#sizes[at] = size
    this.#bytesBehind += size
    while (this.#bytesBehind > BEHIND_BYTES_MAX && this.#count > 1) this.#copyOldest()
    return view
  }

  /** Copies the oldest data, unless its znode was written again. */
  #copyOldest(): void {
    const node = this.#nodes.get(this.#paths[this.#first] as string)
    // A snapshot in progress may share this znode object. That is safe, as the bytes stay equal.
    if (node !== undefined && node.mzxid === this.#zxids[this.#first]) node.data = node.data?.slice() ?? null
    this.#paths[this.#first] = ''
    this.#bytesBehind -= this.#sizes[this.#first] as number
    this.#first = (this.#first + 1) % VIEWS_MAX
    this.#count--
  }
}
