import { KeeperError } from '../../base/errors.ts'
import { toNodeName } from '../../recipes/node-name.ts'
import type { KeeperEvents } from '../api.ts'
import { Channel } from './channel.ts'
import { lateCode } from '../late-code.ts'
import type { KeeperParts } from '../open-keeper.ts'
import type { Talk } from './talk-code.ts'

/** What a page says to others. The first use loads the code for it. */
export class LateTalk {
  readonly #parts: KeeperParts
  readonly #notice: (notice: KeeperEvents['notice']) => void
  #code: Promise<Talk> | null = null

  constructor(parts: KeeperParts, notice: (notice: KeeperEvents['notice']) => void) {
    this.#parts = parts
    this.#notice = notice
  }

  /** See `Keeper.channel`. */
  channel<Message, Shared>(name: string): Channel<Message, Shared> {
    toNodeName('name', name)
    if (this.#parts.backend.connectTalk === undefined)
      throw new KeeperError('Unsupported', 'ZooKeeper servers serve this page, and pass on nothing that pages say.')
    return new Channel<Message, Shared>(name, async (user) => (await this.#load()).open(`/${name}`, user))
  }

  /** For services with functions. */
  readonly calls = async (): Promise<Talk['calls']> => (await this.#load()).calls

  #load(): Promise<Talk> {
    const deaf = (message: string, peer?: KeeperEvents['notice']['peer']): void => {
      const notice = { code: 'Incompatible', message, ...(peer === undefined ? {} : { peer }) } as const
      this.#notice(notice)
      this.#parts.options.onNotice?.(notice)
    }
    this.#code ??= lateCode('channels', import('./talk-code.ts')).then(
      ({ startTalk }) => startTalk(this.#parts, deaf),
      (error: unknown) => {
        // The next use tries again.
        this.#code = null
        throw error
      },
    )
    return this.#code
  }
}
