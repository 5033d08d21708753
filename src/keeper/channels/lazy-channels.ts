import { KeeperError } from '../../base/errors.ts'
import { LAST_MESSAGES_MAX } from '../../channels/limits.ts'
import { toNodeName } from '../../recipes/node-name.ts'
import { loadChunk, untilWorthRetrying } from '../lazy.ts'
import type { KeeperParts } from '../parts.ts'
import { Channel, type OpenSubscription } from './channel.ts'
import type { Messaging } from './channels-chunk.ts'

/** A page's channels and remote calls. Their code is a lazy chunk, which is loaded on first use. */
export class LazyChannels {
  readonly #parts: KeeperParts
  #code: Promise<Messaging> | null = null
  /** The result of `#code`, once it has loaded. */
  #messaging: Messaging | null = null
  /** For each channel that has queued messages before it was connected: settles when it is. */
  readonly #early = new Set<Promise<void>>()

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /**
   * Implements `Keeper.channel`. It returns the channel immediately, and connects it once the chunk
   * has loaded.
   */
  channel<Message, Shared>(name: string): Channel<Message, Shared> {
    // This call only validates the name.
    toNodeName('name', name)
    if (this.#parts.backend.connectRelay === undefined)
      throw new KeeperError('Unsupported', 'Channels are not available to a client of ZooKeeper servers.')
    let opening: Promise<void>
    // `failed` reports an error to the channel, and returns true if loading should be retried.
    const open: OpenSubscription = (opened, failed) => {
      opening = this.#load()
        .then((code) => opened(code.open(`/${name}`)))
        .finally(() => this.#early.delete(opening))
      opening.catch(async (error: Error) => {
        if (this.#parts.sessions.state === 'closed' || !failed(error)) return
        await untilWorthRetrying()
        open(opened, failed)
      })
    }
    return new Channel<Message, Shared>(name, open, () => this.#early.add(opening))
  }

  /**
   * Resolves when the messages that were posted so far have left this page, or after
   * LAST_MESSAGES_MAX. Returns null if there is nothing to wait for.
   */
  sendLastMessages(): Promise<void> | null {
    const { sessions, backend } = this.#parts
    // Without a session there is no link to send them on.
    if (sessions.state !== 'connected' && sessions.state !== 'suspended') return null
    if (this.#early.size === 0 && this.#messaging?.connection?.hasUnsent !== true) return null
    return new Promise((resolve) => {
      const cancel = backend.clock.after(LAST_MESSAGES_MAX, resolve)
      void Promise.allSettled(this.#early).then(async () => {
        await this.#messaging?.connection?.untilSent()
        cancel()
        resolve()
      })
    })
  }

  /** Resolves with the page's RPC layer, which services that offer functions use. */
  readonly calls = async (): Promise<Messaging['calls']> => (await this.#load()).calls

  #load(): Promise<Messaging> {
    this.#code ??= loadChunk('channels', import('./channels-chunk.ts')).then(
      ({ startMessaging }) => {
        this.#messaging = startMessaging(this.#parts)
        return this.#messaging
      },
      (error: unknown) => {
        // The next use tries again.
        this.#code = null
        throw error
      },
    )
    return this.#code
  }
}
