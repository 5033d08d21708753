// Replacements for the Node dependencies of simple-peer (see simple-peer.ts). They can be small,
// because the product uses simple-peer only to make connections, and not as a stream of bytes.
import { bytesToHex } from '@noble/hashes/utils.js'

type Listener = (...details: unknown[]) => void

/** An event target with the two states by which simple-peer sees that a stream has ended. */
class Duplex {
  #listeners: { readonly event: string; readonly listener: Listener; readonly once: boolean }[] = []
  readonly _readableState = { ended: true }
  readonly _writableState = { finished: true }

  on(event: string, listener: Listener, once = false): this {
    this.#listeners.push({ event, listener, once })
    return this
  }
  once(event: string, listener: Listener): this {
    return this.on(event, listener, true)
  }
  removeListener(event: string, listener: Listener): this {
    this.#listeners = this.#listeners.filter((one) => one.event !== event || one.listener !== listener)
    return this
  }
  emit(event: string, ...details: unknown[]): void {
    for (const { event: name, listener, once } of [...this.#listeners]) {
      if (name !== event) continue
      if (once) this.removeListener(event, listener)
      listener.apply(this, details)
    }
  }
  /** Would receive messages of simple-peer's own channel, on which the product sends none. */
  push(): void {}
}

export const stream = { Duplex }

export const buffer = { Buffer: { from: <T>(bytes: T): T => bytes } }

/** Random names for simple-peer's channel, in hexadecimal. */
export const randomBytes = (length: number): { readonly toString: () => string } => ({
  toString: () => bytesToHex(crypto.getRandomValues(new Uint8Array(length))),
})

/** Returns a logger that prints nothing. */
export const debug = (): (() => void) => () => {}

export const nextMicrotask = (callback: () => void): void => queueMicrotask(callback)
