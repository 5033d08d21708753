import { equalBytes } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import type { SessionId } from '../../base/ids.ts'
import { jsonable } from '../../base/jsonable.ts'
import type { Endpoint } from '../../channels/endpoint.ts'
import { SHARED_BYTES_MAX, TO_ALL_BYTES_MAX, TO_ONE_BYTES_MAX } from '../../channels/limits.ts'
import type { LocalStream, StreamListener } from '../../channels/local-stream.ts'
import { microtask } from '../../client/microtask.ts'
import type { ChannelUser, OtherPage, Subscription } from './channel.ts'
import type { RelayConnection } from './relay-connection.ts'
import { decodeValue, encodeValue } from './values.ts'

/** A message that waits for the first list of others, or for the content of its Blobs. */
interface Waiting {
  readonly by: ChannelUser
  readonly to: SessionId | null
  content: Uint8Array | null
  isRead: boolean
  /** Have the other users in this page got it? */
  isTold: boolean
}

/** One name of a channel in this page, for all objects that use it. */
export class SharedSubscription implements Subscription, StreamListener {
  readonly name: string
  readonly users = new Set<ChannelUser>()
  readonly #connection: RelayConnection
  /** Null while there is no link. */
  #stream: LocalStream | null = null
  readonly #pages = new Map<SessionId, OtherPage<unknown>>()
  readonly #waiting: Waiting[] = []
  /** Null: it has changed. */
  #others: readonly OtherPage<unknown>[] | null = []
  #isListed = false
  #shared: Uint8Array = new Uint8Array(0)
  #shares = 0
  /** Why this page, which has no replica, may not take part. */
  #refusal: KeeperError | null = null

  constructor(name: string, connection: RelayConnection) {
    this.name = name
    this.#connection = connection
  }

  /** The page's own session. */
  get session(): SessionId {
    return this.#connection.session
  }

  get others(): readonly OtherPage<unknown>[] {
    return this.#others ?? [...this.#pages.values()]
  }

  post(by: ChannelUser, data: unknown, to: SessionId | null): void {
    if (this.#refusal !== null) throw this.#refusal
    const content = encodeValue('data', data, to === null ? TO_ALL_BYTES_MAX : TO_ONE_BYTES_MAX)
    const isRead = !(content instanceof Promise)
    this.#connection.reserve(isRead ? content.length : 0)
    const waiting: Waiting = { by, to, content: isRead ? content : null, isRead, isTold: false }
    this.#waiting.push(waiting)
    if (!(content instanceof Promise)) return this.#post()
    const read = (all: Uint8Array | null): void => {
      waiting.content = all
      waiting.isRead = true
      this.#post()
    }
    // It fails if the file has changed or is gone.
    content.then(read, () => read(null))
  }

  share(value: unknown): void {
    if (this.#refusal !== null) throw this.#refusal
    const content = encodeValue('value', value, SHARED_BYTES_MAX)
    const version = ++this.#shares
    const show = (read: Uint8Array): void => {
      // An equal value is no change: components may share theirs each time that they are rendered.
      if (version !== this.#shares || equalBytes(read, this.#shared)) return
      this.#shared = read
      this.#connection.turn((endpoint) => {
        if (this.#stream !== null) endpoint.share(this.#stream, read)
      })
    }
    if (content instanceof Promise) content.then(show, () => undefined)
    else show(content)
  }

  leave(by: ChannelUser): void {
    if (this.users.delete(by)) this.#post()
  }

  /** Nothing uses it any more, and all that was posted is on its way. */
  #end(): void {
    this.#connection.turn((endpoint) => {
      if (this.#stream !== null) endpoint.close(this.#stream)
      this.#stream = null
    })
    this.#connection.ended(this)
  }

  connected(endpoint: Endpoint): void {
    this.#refusal = null
    this.#stream = endpoint.open(this.name, this, this.#shared)
    endpoint.list(this.#stream)
  }

  /** There is no link any more, and so no others. */
  disconnected(): void {
    this.#stream = null
    this.#isListed = false
    for (const page of [...this.#pages.keys()]) this.left(page)
    this.flush()
  }

  /** Tells the users if `others` has changed since the last time. */
  flush(): void {
    if (this.#others !== null) return
    this.#others = [...this.#pages.values()]
    this.#tell('change', () => ({}))
  }

  joined(page: SessionId, content: Uint8Array): void {
    const other = this.#set(page, content)
    this.#tell('join', () => other)
  }

  left(page: SessionId): void {
    const other = this.#pages.get(page)
    if (other === undefined) return
    this.#pages.delete(page)
    this.#others = null
    this.#tell('leave', () => other)
  }

  shared(page: SessionId, content: Uint8Array): void {
    this.#set(page, content)
  }

  /** Each user gets its own copy of the value, because it may change that. */
  said(from: SessionId, content: Uint8Array, except: ChannelUser | null = null): void {
    for (const user of [...this.users]) {
      if (user === except) continue
      const read = this.#read(content)
      if (read !== null) user.tell('message', { data: read.value, from })
    }
  }

  listed(): void {
    this.#isListed = true
    this.#post()
  }

  refused(): void {
    const path = `/tk/channels${this.name}`
    this.#refusal = new KeeperError('NoAuth', `${path}: this page needs the permissions read and write there.`, {
      path,
    })
    this.#connection.turn((endpoint) => {
      if (this.#stream !== null) endpoint.close(this.#stream)
      this.#stream = null
    })
    this.#waiting.length = 0
    this.#connection.refused(this.#refusal)
  }

  #set(page: SessionId, content: Uint8Array): OtherPage<unknown> {
    const other = jsonable({ page, data: content.length === 0 ? undefined : this.#read(content)?.value })
    this.#pages.set(page, other)
    this.#others = null
    return other
  }

  #read(content: Uint8Array): { readonly value: unknown } | null {
    try {
      return { value: decodeValue(content) }
    } catch {
      this.#tell('messageerror', () => ({}))
      return null
    }
  }

  #tell(event: 'join' | 'leave' | 'change' | 'messageerror', about: () => object): void {
    for (const user of [...this.users]) user.tell(event, about())
  }

  /** The other users in this page need not wait for a list of others. */
  #tellHere(): void {
    for (const one of this.#waiting) {
      const { by, to, content, isRead, isTold } = one
      if (!isRead) return
      one.isTold = true
      const isForThis = to === null || to === this.session
      if (!isTold && isForThis && content !== null && this.users.size > 0)
        microtask(() => this.said(this.session, content, by))
    }
  }

  #post(): void {
    this.#tellHere()
    if (!this.#isListed) return
    for (let next = this.#waiting[0]; next?.isRead === true; next = this.#waiting[0]) {
      this.#waiting.shift()
      const { by, to, content } = next
      if (content === null) {
        by.tell('messageerror', {})
        continue
      }
      let isSent = false
      this.#connection.turn((endpoint) => {
        isSent = this.#stream !== null && endpoint.post(this.#stream, to, content)
      })
      if (!isSent) this.#connection.release(content.length)
    }
    if (this.users.size === 0 && this.#waiting.length === 0) this.#end()
  }
}
