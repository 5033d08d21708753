import { KeeperError } from '../../base/errors.ts'
import type { SessionId } from '../../base/ids.ts'
import { SHARED_BYTES_MAX, TO_ALL_BYTES_MAX, TO_ONE_BYTES_MAX } from '../../channels/limits.ts'
import { checkObject, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { uncaught } from '../../client/state-listeners.ts'
import { TypedEventTarget } from '../../client/typed-event-target.ts'
import { isBlob } from '../../tasks/values/binary.ts'
import { type Binary, Copier } from '../../tasks/values/copier.ts'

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
  /** `state` has become `open` or `failed`. */
  state: Event
}

export interface PostOptions {
  /**
   * Only this page gets the message. If it has left, no page does. It may be the text that the JSON
   * of `others` has. Default: all others.
   */
  readonly to?: SessionId | `0x${string}`
}

const POST: WrongNames<PostOptions> = { to: 'page target session receiver' }

/** What carries the messages of all channels of one name in this page. */
export interface Subscription {
  readonly others: readonly OtherPage<unknown>[]
  /** Adds a user, and tells it of the pages that are there already. */
  enter(user: ChannelUser): void
  post(by: ChannelUser, data: unknown, to: SessionId | null): void
  share(by: ChannelUser, value: unknown): void
  leave(by: ChannelUser): void
}

/** What a subscription tells each channel that uses it. `state` has an `error` if it has failed. */
export interface ChannelUser {
  tell(event: keyof ChannelEvents<unknown, unknown>, about: object): void
}

/**
 * Calls `opened` later, with the subscription. Until then it calls `failed` each time that the code
 * of channels could not be loaded, and tries again if that returns true.
 */
export type OpenSubscription = (opened: (line: Subscription) => void, failed: (error: Error) => boolean) => void

/** Throws TooLarge if `size` bytes are more than `limit`. */
export function checkSize(argument: string, size: number, limit: number): void {
  if (size <= limit) return
  const remedy = limit < 2 ** 20 ? 'share less of it' : 'send it in pieces, or as the input of a task'
  throw new KeeperError('TooLarge', `${argument} takes ${size} bytes, over the limit of ${limit}: ${remedy}`, {
    path: argument,
  })
}

/**
 * Lets pages talk: as a BroadcastChannel, but to the pages of all browsers and devices. Nothing is
 * written to a disk, and nothing waits for a quorum.
 *
 * - A message reaches the pages in `others`, each at most once. The messages of one page arrive in
 *   their order. What is posted before the first list of others is here waits for it, 1 s at most.
 * - If messages of a page may have been lost, that page leaves and joins again, in one task.
 * - All channels of one name in one page hear each other, and each gets a `join` for every page.
 *   Other pages see the value that was shared last by one that is still open.
 */
export class Channel<Message = unknown, Shared = unknown> extends TypedEventTarget<ChannelEvents<Message, Shared>> {
  readonly name: string
  /** Called with each message, as a listener of `message`. */
  onmessage: ((event: ChannelMessage<Message>) => void) | null = null
  /** Called as listeners of `join`, `leave` and `change`. */
  onjoin: ((event: ChannelPresence<Shared>) => void) | null = null
  onleave: ((event: ChannelPresence<Shared>) => void) | null = null
  onchange: ((event: Event) => void) | null = null
  #line: Subscription | null = null
  /** Calls that wait for the code of channels. */
  #early: { readonly isMessage?: boolean; readonly call: (line: Subscription) => void }[] = []
  #state: Channel['state'] = 'opening'
  #error: Error | null = null
  /** Has it had any listener? Without one, an event costs less. */
  #isHeard = false
  readonly #user: ChannelUser = {
    tell: (type, about) => {
      if (this.#state === 'closed') return
      if (type === 'state') {
        const { error = null } = about as { readonly error?: Error }
        if (error === null && this.#state === 'open') return
        this.#error = error
        this.#state = this.#error === null ? 'open' : 'failed'
      }
      const event = Object.assign(new Event(type), about)
      this.#callHandler(event)
      if (this.#isHeard) this.dispatchEvent(event)
    },
  }

  /**
   * `open`: connects it, once the code is here.
   * @internal
   */
  constructor(name: string, open: OpenSubscription) {
    super()
    this.name = name
    const { addEventListener } = this
    this.addEventListener = (...listener: Parameters<EventTarget['addEventListener']>) => {
      this.#isHeard = true
      addEventListener.apply(this, listener)
    }
    open(
      (line) => {
        this.#line = line
        line.enter(this.#user)
        for (const { call } of this.#early.splice(0)) {
          try {
            call(line)
          } catch (error) {
            uncaught(error)
          }
        }
      },
      (error) => {
        if (this.#state === 'opening') uncaught(error)
        // Messages must not arrive minutes late, but a shared value still holds then.
        this.#early = this.#early.filter(({ isMessage }) => !isMessage)
        this.#user.tell('state', { error })
        return this.#state !== 'closed'
      },
    )
  }

  /**
   * `opening` until the first list of others is here. `failed`: see `error`. A channel whose code
   * could not be loaded opens by itself when the network is back.
   */
  get state(): 'opening' | 'open' | 'failed' | 'closed' {
    return this.#state
  }

  /** Why the channel has failed: `UpdateNeeded` or `NoAuth`. Null in the other states. */
  get error(): Error | null {
    return this.#state === 'failed' ? this.#error : null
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
   * - `UpdateNeeded`: the code of channels could not be loaded;
   * - `Closed`.
   */
  postMessage(data: Message, options: PostOptions = {}): void {
    const { to: given = null } = checkOptions(checkObject(options, 'options'), POST)
    const to =
      typeof given === 'string' && /^0x[\da-f]{16}$/.test(given)
        ? (BigInt.asIntN(64, BigInt(given)) as SessionId)
        : given
    if (to !== null && typeof to !== 'bigint')
      throw refuse('to', 'must be the session of a page, such as `from` of its message')
    const limit = to === null ? TO_ALL_BYTES_MAX : TO_ONE_BYTES_MAX
    this.#call('data', data, limit, (line, value) => line.post(this.#user, value, to))
  }

  /**
   * Shows a value to all other pages while the channel is open, also to those that come later. Only
   * the newest one counts, and up to 30 are sent in a second. At most 16 KiB. Throws as
   * `postMessage` does.
   */
  share(value: Shared): void {
    this.#call('value', value, SHARED_BYTES_MAX, (line, copy) => line.share(this.#user, copy))
  }

  /** Leaves the channel. Idempotent. */
  close(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    if (this.#line === null) this.#early.push({ call: (line) => line.leave(this.#user) })
    else this.#line.leave(this.#user)
  }

  #call(argument: string, value: unknown, limit: number, act: (line: Subscription, value: unknown) => void): void {
    if (this.#state === 'closed') throw new KeeperError('Closed', `The channel ${this.name} was closed.`)
    if (this.#line !== null) return act(this.#line, value)
    if (this.#error !== null) throw this.#error
    // The value is copied, because the caller may change it meanwhile. A Blob never changes.
    let size = 0
    const copier = new Copier(argument, false, (content: Binary) => {
      size += isBlob(content) ? content.size : content.byteLength
      return isBlob(content) ? content : undefined
    })
    const copy = copier.copy(value, false)
    // This is a lower bound. The exact size is checked when the value is encoded.
    checkSize(argument, copier.isJson ? JSON.stringify(copy).length : size, limit)
    this.#early.push({ isMessage: argument === 'data', call: (line) => act(line, copy) })
  }

  #callHandler(event: Event): void {
    try {
      this[`on${event.type}` as 'onchange']?.(event)
    } catch (error) {
      uncaught(error)
    }
  }
}
