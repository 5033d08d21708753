import { KeeperError } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import type { Data, ZnodeClient } from '../client/api.ts'
import { checkData } from '../client/arguments.ts'
import { copyArgument } from '../client/copy.ts'
import { scopeOf } from '../client/scope.ts'

/** The data that one call has passed. A later call has a greater `serial`. */
export interface Content {
  readonly data: Uint8Array | null
  readonly serial: number
}

const dataByPath = (): Map<string, OwnData> => new Map()

/**
 * The data that a keeper wants its member or presence at one path to have. All its objects for that
 * path share this, in all sessions. Every write sends `latest`, so older data never replaces newer.
 */
export class OwnData {
  readonly #path: string
  readonly #forget: () => void
  #users = 0
  #serial = 0
  /** The data of the latest call that has succeeded. */
  #accepted: Content = { data: null, serial: 0 }
  /** The data of the later calls, which have not settled, in their order. */
  #pending: Content[] = []

  /** Returns the keeper's data for the path. Call its `release` once for each call of this. */
  static use(client: ZnodeClient, path: string): OwnData {
    const all = scopeOf(client).keeper.part(dataByPath)
    const own = all.get(path) ?? new OwnData(path, () => all.delete(path))
    all.set(path, own)
    own.#users++
    return own
  }

  private constructor(path: string, forget: () => void) {
    this.#path = path
    this.#forget = forget
  }

  get latest(): Content {
    return this.#pending.at(-1) ?? this.#accepted
  }

  /**
   * Makes a copy of `data` the latest, and calls `write`. If that rejects, the data is withdrawn.
   * Data that cannot be written is refused first, so that it fails no other call. With `ready`,
   * the data keeps its place among the calls, but nothing writes it before that has resolved.
   */
  async set<T>(data: Data, write: (content: Content) => Promise<T>, ready?: Promise<unknown>): Promise<T> {
    const content = { data: checkData(copyArgument(data)), serial: ++this.#serial }
    const bytes = content.data?.length ?? 0
    if (bytes + this.#path.length > LIMITS.packetBytesMax) {
      const message = `${this.#path}: the data has ${bytes} bytes, and a request may have ${LIMITS.packetBytesMax}`
      throw new KeeperError('TooLarge', message, { path: this.#path })
    }
    if (ready !== undefined) await ready
    const at = this.#pending.findLastIndex(({ serial }) => serial < content.serial) + 1
    if (content.serial > this.#accepted.serial) this.#pending.splice(at, 0, content)
    try {
      const result = await write(content)
      if (content.serial > this.#accepted.serial) this.#accepted = content
      while ((this.#pending[0]?.serial ?? Number.POSITIVE_INFINITY) <= content.serial) this.#pending.shift()
      return result
    } catch (error) {
      this.#pending = this.#pending.filter((other) => other !== content)
      throw error
    }
  }

  release(): void {
    if (--this.#users === 0) this.#forget()
  }
}
