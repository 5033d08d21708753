import { KeeperError } from '../../base/errors.ts'
import { toNodeName } from '../../recipes/node-name.ts'
import type { KeeperEvents } from '../api.ts'
import { loadChunk } from '../lazy.ts'
import type { KeeperParts } from '../open-keeper.ts'
import { Channel } from './channel.ts'
import type { Messaging } from './channels-chunk.ts'

/** What a page says to others. The first use loads the code for it. */
export class LazyChannels {
  readonly #parts: KeeperParts
  readonly #notice: (notice: KeeperEvents['notice']) => void
  #code: Promise<Messaging> | null = null

  constructor(parts: KeeperParts, notice: (notice: KeeperEvents['notice']) => void) {
    this.#parts = parts
    this.#notice = notice
  }

  /** See `Keeper.channel`. */
  channel<Message, Shared>(name: string): Channel<Message, Shared> {
    toNodeName('name', name)
    if (this.#parts.backend.connectRelay === undefined)
      throw new KeeperError('Unsupported', 'ZooKeeper servers serve this page, and pass on nothing that pages say.')
    return new Channel<Message, Shared>(name, async (user) => (await this.#load()).open(`/${name}`, user))
  }

  /** For services with functions. */
  readonly calls = async (): Promise<Messaging['calls']> => (await this.#load()).calls

  #load(): Promise<Messaging> {
    const deaf = (message: string, peer?: KeeperEvents['notice']['peer']): void => {
      const notice = { code: 'Incompatible', message, ...(peer === undefined ? {} : { peer }) } as const
      this.#notice(notice)
      this.#parts.options.onNotice?.(notice)
    }
    this.#code ??= loadChunk('channels', import('./channels-chunk.ts')).then(
      ({ startMessaging }) => startMessaging(this.#parts, deaf),
      (error: unknown) => {
        // The next use tries again.
        this.#code = null
        throw error
      },
    )
    return this.#code
  }
}
