import type { ReplicaId } from '../base/ids.ts'
import { parseEnvelope } from './parse-signal.ts'
import type { Envelope } from './signal.ts'
import type { Signaling } from './signaling.ts'

/**
 * A signaling transport that needs no signaling server: members forward signals (the messages that
 * set up new links) for each other, over links that are already open. The replica's Introducer does
 * the forwarding.
 */
export class Introductions implements Signaling {
  onreach: (() => void) | null = null
  /**
   * Sends a text over the links, to one member or, if `to` is null, to all. The class `Member`
   * assigns this function.
   */
  say: (to: ReplicaId | null, text: string) => void = () => {}
  #receive: ((signal: Envelope) => void) | null = null

  async join(_topic: string, onSignal: (signal: Envelope) => void): Promise<void> {
    this.#receive = onSignal
  }

  send(signal: Envelope, to?: ReplicaId): void {
    if (this.#receive !== null) this.say(to ?? null, JSON.stringify(signal))
  }

  leave(): void {
    this.#receive = null
  }

  /** Handles a signal that another member has forwarded. */
  received(text: string): void {
    const signal = parseEnvelope(parse(text))
    if (signal !== null) this.#receive?.(signal)
  }

  /** Must be called when the first link opens, because members are reachable from then on. */
  reached(): void {
    this.onreach?.()
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}
