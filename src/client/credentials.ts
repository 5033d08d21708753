import type { KeeperError } from '../base/errors.ts'
import { PUBLIC_KEY_LENGTH } from '../base/key-proof.ts'
import { XIDS } from '../jute/opcodes.ts'
import { encodeRequest } from '../jute/protocol.ts'

interface Entry {
  readonly scheme: string
  readonly packet: Uint8Array<ArrayBuffer>
  /**
   * The scheme plus the public key or the credentials. A new entry replaces an already accepted one
   * with the same identity.
   */
  readonly identity: string
  waiters: { readonly resolve: () => void; readonly reject: (error: KeeperError) => void }[]
}

/** The credentials of a client. They are sent over every new connection, before anything else. */
export class Credentials {
  readonly #entries: Entry[]
  /** The entries that were sent over the current connection and await a reply, oldest first. */
  #unanswered: Entry[] = []

  /**
   * Reuses the credentials of `previous`, an ended session. Those with the scheme `key` are left
   * out: each is a public key followed by a signature that is valid for one session only.
   */
  constructor(previous?: Credentials) {
    this.#entries = previous === undefined ? [] : previous.#entries.filter(({ scheme }) => scheme !== 'key')
  }

  /**
   * Adds credentials. If there is a connection, the caller must send `packet` and call
   * `lastWasSent`. `answered` resolves when a server has accepted the credentials.
   */
  add(scheme: string, auth: Uint8Array): { readonly packet: Uint8Array; readonly answered: Promise<void> } {
    const packet = encodeRequest(XIDS.auth, { kind: 'auth', type: 0, scheme, auth })
    const entry: Entry = {
      scheme,
      packet,
      identity: `${scheme} ${(scheme === 'key' ? auth.subarray(0, PUBLIC_KEY_LENGTH) : auth).join()}`,
      waiters: [],
    }
    const replaced = this.#entries.findIndex(
      ({ identity, waiters }) => identity === entry.identity && waiters.length === 0,
    )
    if (replaced !== -1) this.#entries.splice(replaced, 1)
    this.#entries.push(entry)
    const answered = new Promise<void>((resolve, reject) => entry.waiters.push({ resolve, reject }))
    return { packet, answered }
  }

  /**
   * Returns the auth packets to send, in order, and marks all of them as unanswered. Call it once
   * for each new connection.
   */
  packets(): Uint8Array[] {
    this.#unanswered = [...this.#entries]
    return this.#entries.map((entry) => entry.packet)
  }

  /** Records that the packet from the last `add` was sent. */
  lastWasSent(): void {
    const last = this.#entries.at(-1)
    if (last !== undefined) this.#unanswered.push(last)
  }

  /** Records that the server has accepted the oldest unanswered entry. */
  accepted(): void {
    const entry = this.#unanswered.shift()
    for (const waiter of entry?.waiters ?? []) waiter.resolve()
    if (entry !== undefined) entry.waiters = []
  }

  /** Rejects all calls that await a reply, because the session has ended. */
  end(error: KeeperError): void {
    for (const entry of this.#entries) {
      for (const waiter of entry.waiters) waiter.reject(error)
      entry.waiters = []
    }
  }
}
