import { KeeperError } from '../../base/errors.ts'
import { toNodeName } from '../../recipes/node-name.ts'
import { loadChunk, untilWorthRetrying } from '../lazy.ts'
import type { KeeperParts } from '../open-keeper.ts'
import { Channel, type OpenSubscription } from './channel.ts'
import type { Messaging } from './channels-chunk.ts'

/** A page's channels and remote calls. Their code is a lazy chunk, which is loaded on first use. */
export class LazyChannels {
  readonly #parts: KeeperParts
  #code: Promise<Messaging> | null = null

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
    // `failed` reports an error to the channel, and returns true if loading should be retried.
    const open: OpenSubscription = (opened, failed) =>
      void this.#load()
        .then((code) => opened(code.open(`/${name}`)))
        .catch(async (error: Error) => {
          if (this.#parts.sessions.state === 'closed' || !failed(error)) return
          await untilWorthRetrying()
          open(opened, failed)
        })
    return new Channel<Message, Shared>(name, open)
  }

  /** Resolves with the page's RPC layer, which services that offer functions use. */
  readonly calls = async (): Promise<Messaging['calls']> => (await this.#load()).calls

  #load(): Promise<Messaging> {
    this.#code ??= loadChunk('channels', import('./channels-chunk.ts')).then(
      ({ startMessaging }) => startMessaging(this.#parts),
      (error: unknown) => {
        // The next use tries again.
        this.#code = null
        throw error
      },
    )
    return this.#code
  }
}
