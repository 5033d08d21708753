import { swallow } from '../../base/debug.ts'
import { STAMP_BYTES } from '../../channels/limits.ts'
import type { Sessions } from '../../client/sessions.ts'

/**
 * Lets a page that hears a message read the writes that its sender had awaited. Messages bypass the
 * log, and reads are local, so a message can overtake a write. Each message therefore starts with a
 * *stamp*, the newest zxid that its sender has seen. A receiver that has seen less sends a `sync`,
 * and its later reads wait behind that, because a session's requests are answered in order.
 *
 * Delivery never waits. Without a connection, the page's own replica answers reads as before, ahead
 * of the waiting `sync`. A stamp is only a hint, so a false one costs one round trip.
 */
export class Stamps {
  readonly #sessions: Pick<Sessions, 'client'>
  /** The stamp for which the latest `sync` is under way, or null. */
  #syncingFor: number | null = null

  constructor(sessions: Pick<Sessions, 'client'>) {
    this.#sessions = sessions
  }

  /** Returns an outgoing message with this page's stamp. */
  add(content: Uint8Array): Uint8Array {
    const stamped = new Uint8Array(STAMP_BYTES + content.length)
    new DataView(stamped.buffer).setFloat64(0, this.#sessions.client.newestZxid)
    stamped.set(content, STAMP_BYTES)
    return stamped
  }

  /** Acts on the stamp of an incoming message, and returns the message without it. */
  take(stamped: Uint8Array): Uint8Array {
    if (stamped.length >= STAMP_BYTES) this.#catchUp(new DataView(stamped.buffer, stamped.byteOffset).getFloat64(0))
    return stamped.subarray(STAMP_BYTES)
  }

  #catchUp(zxid: number): void {
    const { client } = this.#sessions
    const isBehind = zxid > client.newestZxid
    if (!isBehind || zxid === this.#syncingFor) return
    this.#syncingFor = zxid
    // The sync fails only with its session. Opening the next one is a write, which catches up too.
    void client
      .sync()
      .catch(swallow())
      .then(() => {
        if (this.#syncingFor === zxid) this.#syncingFor = null
      })
  }
}
