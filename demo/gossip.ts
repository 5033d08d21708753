import type { Run } from './run.ts'
import type { Status } from './status.ts'
import type { DoneTile } from './tiles.ts'

export type Gossip =
  | { readonly kind: 'status'; readonly status: Status }
  | { readonly kind: 'began'; readonly run: string; readonly tile: number; readonly name: number }
  | { readonly kind: 'kill'; readonly replica: number }
  | { readonly kind: 'killed'; readonly replica: number }
  /** A page's replica is down. The other members then pass it each `tile` of the current picture. */
  | { readonly kind: 'away'; readonly replica: number }
  | { readonly kind: 'tile'; readonly run: Run; readonly result: DoneTile }
  | { readonly kind: 'restarting' | 'restarted' }

/**
 * Messages outside the ensemble, for what the pages show and for the buttons that kill: all pages
 * of this browser get them, this one included. What must not be lost is in the znode tree.
 */
export class GossipChannel {
  readonly #channel = new BroadcastChannel('tabkeeper-demo')
  readonly #listeners = new Set<(message: Gossip) => void>()

  constructor() {
    this.#channel.onmessage = ({ data }: MessageEvent<Gossip>) => this.#hear(data)
  }

  say(message: Gossip): void {
    this.#channel.postMessage(message)
    this.#hear(message)
  }

  listen(listener: (message: Gossip) => void, until?: AbortSignal): void {
    this.#listeners.add(listener)
    until?.addEventListener('abort', () => this.#listeners.delete(listener))
  }

  #hear(message: Gossip): void {
    for (const listener of this.#listeners) listener(message)
  }
}
