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
  readonly #users = new Set<ChannelUser>()
  readonly #connection: RelayConnection
  /** Null while there is no link. */
  #stream: LocalStream | null = null
  readonly #pages = new Map<SessionId, OtherPage<unknown>>()
  readonly #waiting: Waiting[] = []
  /** Null: it has changed. */
  #others: readonly OtherPage<unknown>[] | null = []
  #isListed = false
  #shared: Uint8Array = new Uint8Array(0)
  /** What each user shares, the latest last. The content is null while its Blobs are read. */
  readonly #shares = new Map<ChannelUser, { content: Uint8Array | null }>()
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

  enter(user: ChannelUser): void {
    this.#users.add(user)
    // The last user may have left a value behind while its messages were waiting.
    this.#showShared()
    this.#connection.turn((endpoint) => {
      if (this.#stream === null && this.#refusal === null) this.connected(endpoint)
    })
    for (const other of this.#pages.values()) user.tell('join', other)
    if (this.#pages.size > 0) user.tell('change', {})
    if (this.#refusal !== null) user.tell('state', { error: this.#refusal })
    else if (this.#isListed) user.tell('state', {})
  }

  post(by: ChannelUser, data: unknown, to: SessionId | null): void {
    if (this.#refusal !== null) throw this.#refusal
    const content = encodeValue('data', data, to === null ? TO_ALL_BYTES_MAX : TO_ONE_BYTES_MAX)
    this.#connection.checkRoom()
    this.send(by, content, to)
  }

  /** Queues an encoded message, however much is waiting already. */
  send(by: ChannelUser, content: Uint8Array | Promise<Uint8Array>, to: SessionId | null): void {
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

  share(by: ChannelUser, value: unknown): void {
    if (this.#refusal !== null) throw this.#refusal
    const content = encodeValue('value', value, SHARED_BYTES_MAX)
    const share = { content: this.#shares.get(by)?.content ?? null }
    this.#shares.delete(by)
    this.#shares.set(by, share)
    const show = (read: Uint8Array): void => {
      share.content = read
      this.#showShared()
    }
    // It fails if the file has changed or is gone. Then the earlier value stays.
    if (content instanceof Promise) content.then(show, () => undefined)
    else show(content)
  }

  leave(by: ChannelUser): void {
    if (!this.#users.delete(by)) return
    // The `leave` event of the last user carries the value that it has shared.
    if (this.#shares.delete(by) && this.#users.size > 0) this.#showShared()
    this.#post()
  }

  #showShared(): void {
    const latest = [...this.#shares.values()].findLast(({ content }) => content !== null)?.content ?? new Uint8Array(0)
    // An equal value is no change: components may share theirs each time that they are rendered.
    if (equalBytes(latest, this.#shared)) return
    this.#shared = latest
    this.#connection.turn((endpoint) => {
      if (this.#stream !== null) endpoint.share(this.#stream, latest)
    })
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
    this.#post()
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
    for (const user of [...this.#users]) {
      if (user === except) continue
      const read = this.#read(content)
      if (read !== null) user.tell('message', { data: read.value, from })
    }
  }

  listed(): void {
    this.#isListed = true
    this.#post()
    this.#tell('state', () => ({}))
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
    this.#tell('state', () => ({ error: this.#refusal }))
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

  #tell(event: Parameters<ChannelUser['tell']>[0], about: () => object): void {
    for (const user of [...this.#users]) user.tell(event, about())
  }

  /** The other users in this page need not wait for a list of others. */
  #tellHere(): void {
    for (const one of this.#waiting) {
      const { by, to, content, isRead, isTold } = one
      if (!isRead) return
      one.isTold = true
      const isForThis = to === null || to === this.session
      if (!isTold && isForThis && content !== null && this.#users.size > 0)
        microtask(() => this.said(this.session, content, by))
    }
  }

  #post(): void {
    this.#tellHere()
    // A page that is being left may come back much later, so its messages leave now or never.
    if (!this.#isListed && !this.#connection.isLeaving) return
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
    if (this.#users.size === 0 && this.#waiting.length === 0) this.#end()
  }
}
