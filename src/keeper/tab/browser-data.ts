import { swallow } from '../../base/debug.ts'
import { makeZxid } from '../../base/zxid.ts'
import { type AskOffline, ZXID_PROBE } from '../../client/offline-reads.ts'
import { decodeReply } from '../../jute/protocol.ts'

type Replies = Awaited<ReturnType<AskOffline>>

type Message =
  | { readonly kind: 'have'; readonly zxid: number }
  | { readonly kind: 'ask'; readonly id: string; readonly zxid: number; readonly packets: readonly Uint8Array[] }
  | { readonly kind: 'answer'; readonly id: string; readonly replies: Replies }

/** How long another tab may take to answer, in milliseconds. It may be frozen or closed. */
const ANSWER_WITHIN = 3000
/** A tree before this zxid has only the records that create the ensemble. */
const FIRST_DATA = makeZxid(1, 0)

/**
 * Reads the newest tree among the tabs of this browser, without a session. A second tab starts with
 * an empty or old replica, and only a leader can bring it up to date. Until then, it passes its
 * reads to the tab that has the data. That tab answers only for nodes that everyone may read.
 */
export class BrowserData {
  readonly #own: AskOffline
  readonly #onNewer: () => void
  readonly #asked = new Map<string, (replies: Replies) => void>()
  #channel: BroadcastChannel | null = null
  /** The zxid of the newest tree that a tab has announced. */
  #newest = 0

  /** `own` reads this page's replica. `onNewer` is called when there is data, or newer data. */
  constructor(own: AskOffline, onNewer: () => void) {
    this.#own = own
    this.#onNewer = onNewer
  }

  /** Connects to the other tabs of this ensemble, until the signal aborts. */
  share(ensemble: string, signal: AbortSignal): void {
    const close = (): void => {
      this.#channel?.close()
      this.#channel = null
    }
    const open = (): void => {
      this.#channel ??= new BroadcastChannel(`tabkeeper:offline:${ensemble}`)
      this.#channel.onmessage = ({ data }) => void this.#received(data).catch(swallow())
    }
    // A message would evict the page from the back/forward cache.
    addEventListener('pagehide', close, { signal })
    addEventListener('pageshow', open, { signal })
    signal.addEventListener('abort', close)
    open()
  }

  /** Announces this page's tree. Call it whenever the replica has started. */
  async announce(): Promise<void> {
    const { zxid } = await this.#readOwn([])
    this.#post({ kind: 'have', zxid })
    this.#learn(zxid)
  }

  /** Forgets the other tabs' trees. Call it when this page's replica is known to be caught up. */
  reset(): void {
    this.#newest = 0
  }

  readonly ask: AskOffline = async (packets) => {
    const own = await this.#readOwn(packets)
    if (own.zxid >= this.#newest) return own.replies
    const id = crypto.randomUUID()
    return new Promise((resolve) => {
      const settle = (replies: Replies): void => {
        clearTimeout(timer)
        this.#asked.delete(id)
        resolve(replies)
      }
      // The client discards the own replies if it has already seen newer data.
      const timer = setTimeout(settle, ANSWER_WITHIN, own.replies)
      this.#asked.set(id, settle)
      this.#post({ kind: 'ask', id, zxid: this.#newest, packets })
    })
  }

  async #received(message: Message): Promise<void> {
    if (message.kind === 'answer') return this.#asked.get(message.id)?.(message.replies)
    const { zxid, replies } = await this.#readOwn(message.kind === 'ask' ? message.packets : [])
    if (message.kind === 'ask') {
      if (zxid >= message.zxid) this.#post({ kind: 'answer', id: message.id, replies })
    } else if (zxid > message.zxid) this.#post({ kind: 'have', zxid })
    else if (zxid < message.zxid) this.#learn(message.zxid)
  }

  #learn(zxid: number): void {
    if (zxid === 0 || zxid < this.#newest) return
    this.#newest = zxid
    this.#onNewer()
  }

  /** A replica without data has the zxid 0, and answers nothing. */
  async #readOwn(packets: readonly Uint8Array[]): Promise<{ readonly zxid: number; readonly replies: Replies }> {
    const [probe, ...replies] = await this.#own([ZXID_PROBE, ...packets])
    const zxid = probe ? decodeReply(probe).header.zxid : 0
    return zxid < FIRST_DATA ? { zxid: 0, replies: [] } : { zxid, replies }
  }

  #post(message: Message): void {
    this.#channel?.postMessage(message)
  }
}
