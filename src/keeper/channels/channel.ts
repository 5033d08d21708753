import { KeeperError } from '../../base/errors.ts'
import type { SessionId } from '../../base/ids.ts'
import { checkObject, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { uncaught } from '../../client/state-listeners.ts'
import { TypedEventTarget } from '../../client/typed-event-target.ts'
import { isBlob } from '../../tasks/values/binary.ts'
import { Copier } from '../../tasks/values/copier.ts'

/** Another page that has the channel open. */
export interface OtherPage<Shared> {
  /** Its session, as in lists of members and of a lock's holders. */
  readonly page: SessionId
  /** The value that it shares now; undefined if there is none. */
  readonly data: Shared
}

/** A message, with the page that has sent it. */
export interface ChannelMessage<Message> extends Event {
  readonly data: Message
  readonly from: SessionId
}

/**
 * A page has opened the channel, or has it open no longer. `data`: what it shares, or shared last.
 */
export interface ChannelPresence<Shared> extends Event {
  readonly page: SessionId
  readonly data: Shared
}

/** The events of a channel, by name. */
export interface ChannelEvents<Message, Shared> {
  message: ChannelMessage<Message>
  /** Comes before the first message of that page, and again after messages of it were lost. */
  join: ChannelPresence<Shared>
  /** Follows the last message of that page. */
  leave: ChannelPresence<Shared>
  /** `others` has changed. */
  change: Event
  /** A page of a later build has sent something that this build cannot read. */
  messageerror: Event
}

export interface PostOptions {
  /** Only this page gets the message. If it has left, no page does. Default: all others. */
  readonly to?: SessionId
}

const POST: WrongNames<PostOptions> = { to: 'page target session receiver' }

/** What carries the messages of all channels of one name in this page. */
export interface Subscription {
  readonly others: readonly OtherPage<unknown>[]
  post(by: ChannelUser, data: unknown, to: SessionId | null): void
  share(value: unknown): void
  leave(by: ChannelUser): void
}

/** What a line tells each channel that uses it. */
export interface ChannelUser {
  tell(event: 'message' | 'join' | 'leave' | 'change' | 'messageerror', about: object): void
}

/**
 * Lets pages talk: as a BroadcastChannel, but to the pages of all browsers and devices. Nothing is
 * written to a disk, and nothing waits for a quorum.
 *
 * - A message reaches the pages in `others`, each at most once. The messages of one page arrive in
 *   their order. What is posted before the first list of others is here waits for it, 1 s at most.
 * - If messages of a page may have been lost, that page leaves and joins again, in one task.
 * - All channels of one name in one page hear each other, and share one value.
 */
export class Channel<Message = unknown, Shared = unknown> extends TypedEventTarget<ChannelEvents<Message, Shared>> {
  readonly name: string
  /** Called with each message, as a listener of `message`. */
  onmessage: ((event: ChannelMessage<Message>) => void) | null = null
  #line: Subscription | null = null
  /** Calls that wait for the code of channels. */
  #early: ((line: Subscription) => void)[] = []
  #isClosed = false
  /** Has it had any listener? Without one, an event costs less. */
  #isHeard = false
  readonly #user: ChannelUser = {
    tell: (type, about) => {
      if (this.#isClosed) return
      const event = Object.assign(new Event(type), about)
      if (type === 'message') this.#callHandler(event as ChannelMessage<Message>)
      if (this.#isHeard) this.dispatchEvent(event)
    },
  }

  /**
   * `open`: connects it, once the code is here.
   * @internal
   */
  constructor(name: string, open: (user: ChannelUser) => Promise<Subscription>) {
    super()
    this.name = name
    const { addEventListener } = this
    this.addEventListener = (...listener: Parameters<EventTarget['addEventListener']>) => {
      this.#isHeard = true
      addEventListener.apply(this, listener)
    }
    open(this.#user).then((line) => {
      this.#line = line
      for (const call of this.#early.splice(0)) {
        try {
          call(line)
        } catch (error) {
          uncaught(error)
        }
      }
    }, uncaught)
  }

  /** The other pages that have the channel open, with the values that they share. */
  get others(): readonly OtherPage<Shared>[] {
    return (this.#line?.others ?? []) as readonly OtherPage<Shared>[]
  }

  /**
   * Sends a message: any value that a task can have as input, with the content of its Blobs. Throws
   * at once:
   * - `BadArguments`: something in it cannot be sent;
   * - `TooLarge`: more than 1 MiB to all pages, or 8 MiB to one;
   * - `QuotaExceeded`: 8 MiB wait already, because the other pages take their messages more slowly;
   * - `NoAuth`: this page has no replica, and the ACL of `/tk/channels/<name>` keeps it out;
   * - `Closed`.
   */
  postMessage(data: Message, options: PostOptions = {}): void {
    const { to = null } = checkOptions(checkObject(options, 'options'), POST)
    if (to !== null && typeof to !== 'bigint')
      throw refuse('to', 'must be the session of a page, such as `from` of its message')
    this.#call(data, (line, value) => line.post(this.#user, value, to))
  }

  /**
   * Shows a value to all other pages while the channel is open, also to those that come later. Only
   * the newest one counts, and up to 30 are sent in a second. At most 16 KiB. Throws as
   * `postMessage` does.
   */
  share(value: Shared): void {
    this.#call(value, (line, copy) => line.share(copy))
  }

  /** Leaves the channel. Idempotent. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#line === null) this.#early.push((line) => line.leave(this.#user))
    else this.#line.leave(this.#user)
  }

  #call(value: unknown, act: (line: Subscription, value: unknown) => void): void {
    if (this.#isClosed) throw new KeeperError('Closed', `The channel ${this.name} was closed.`)
    if (this.#line !== null) return act(this.#line, value)
    // A copy, because the caller may change the value meanwhile. A Blob never changes.
    const take = (content: unknown): unknown => (isBlob(content) ? content : undefined)
    const copy = new Copier('data', false, take).copy(value, false)
    this.#early.push((line) => act(line, copy))
  }

  #callHandler(event: ChannelMessage<Message>): void {
    try {
      this.onmessage?.(event)
    } catch (error) {
      uncaught(error)
    }
  }
}
