import { KeeperError } from '../../base/errors.ts'
import type { SessionId } from '../../base/ids.ts'
import { Endpoint } from '../../channels/endpoint.ts'
import { LINK_BYTES, UNSENT_BYTES_MAX } from '../../channels/limits.ts'
import type { NodeId } from '../../channels/messages.ts'
import type { Clock } from '../../client/clock.ts'
import { microtask } from '../../client/microtask.ts'
import type { Sessions } from '../../client/sessions.ts'
import { DecodeError, Reader } from '../../jute/reader.ts'
import type { ByteChannel } from '../../transport/byte-channel.ts'
import { PulledLinks } from '../../transport/pulled-links.ts'
import { SharedSubscription } from './subscription.ts'

export interface RelayConnectionParts {
  readonly sessions: Pick<Sessions, 'client' | 'connected' | 'onState'>
  readonly clock: Clock
  /** Opens a link to the replica that serves this page. `ticked`: see `Backend.connectRelay`. */
  readonly connect: (session: SessionId, ticked: () => void) => Promise<ByteChannel>
  /** Calls `tell` now, and each time that the page becomes hidden or visible, until `signal`. */
  readonly watchView?: (tell: (isHidden: boolean) => void, signal: AbortSignal) => void
  /** Called with a `NoAuth` for each channel that this page may not hear, or not speak in. */
  readonly refused: (error: KeeperError) => void
  /** True from `pagehide` or `freeze` until the page runs again. */
  readonly isLeaving?: () => boolean
  /** See `Backend.goneAfter`. */
  readonly goneAfter?: number | undefined
}

/** After how many milliseconds a connection that has failed or ended is tried again. */
const RETRY_MS = 200
const HELLO = new Uint8Array(1)

/** A page's link to the replica that serves it, for all of its channels. */
export class RelayConnection {
  readonly #parts: RelayConnectionParts
  readonly #lines = new Map<string, SharedSubscription>()
  /** What the page knows of others; null while there is no link. */
  #endpoint: Endpoint | null = null
  #links = new PulledLinks<NodeId>(LINK_BYTES)
  #link: ByteChannel | null = null
  #connections = 0
  #isOver = false
  #isHidden = false
  readonly #over = new AbortController()
  #session = 0n as SessionId
  /** Bytes of messages that have not left this page. */
  #unsent = 0
  #sendsSoon = false
  #wakeAt = Number.POSITIVE_INFINITY
  #stopWaiting = (): void => undefined

  constructor(parts: RelayConnectionParts) {
    this.#parts = parts
    parts.sessions.onState(({ state }) => {
      // The next session is another page to all others.
      if (state === 'lost' || state === 'closed') this.#link?.close('the session is over')
    })
    parts.watchView?.((isHidden) => {
      if (isHidden === this.#isHidden) return
      this.#isHidden = isHidden
      this.turn((endpoint) => endpoint.view(isHidden))
    }, this.#over.signal)
    void this.#connect()
  }

  /** The page's own session. */
  get session(): SessionId {
    return this.#session
  }

  get clock(): Clock {
    return this.#parts.clock
  }

  get isLeaving(): boolean {
    return this.#parts.isLeaving?.() === true
  }

  /** The subscription of this name. It ends when its last user leaves. */
  open(name: string): SharedSubscription {
    const known = this.#lines.get(name)
    if (known !== undefined) return known
    const line = new SharedSubscription(name, this)
    this.#lines.set(name, line)
    return line
  }

  refused(error: KeeperError): void {
    this.#parts.refused(error)
  }

  /** The line has no users any more. */
  ended(line: SharedSubscription): void {
    if (this.#lines.get(line.name) === line) this.#lines.delete(line.name)
  }

  /** Throws QuotaExceeded if too many bytes wait to be sent. */
  checkRoom(): void {
    if (this.#unsent >= UNSENT_BYTES_MAX)
      throw new KeeperError('QuotaExceeded', 'Too much waits to be sent to other pages: send less, or wait a moment.')
  }

  /** Counts bytes that are to be sent. */
  reserve(bytes: number): void {
    if (this.#isOver) throw new KeeperError('Closed')
    this.#unsent += bytes
  }

  release(bytes: number): void {
    this.#unsent = Math.max(0, this.#unsent - bytes)
  }

  /** Does something with what the page knows of others, if there is a link. */
  turn(act: (endpoint: Endpoint) => void): void {
    const endpoint = this.#endpoint
    if (endpoint === null) return
    endpoint.time.now = this.#parts.clock.now()
    act(endpoint)
    // All that the page says in one task leaves as one frame.
    if (this.#sendsSoon) return
    this.#sendsSoon = true
    microtask(() => {
      this.#sendsSoon = false
      if (this.#endpoint !== null) this.#send(this.#endpoint)
    })
  }

  #send(endpoint: Endpoint): void {
    const { ready } = endpoint.router
    do {
      this.release(endpoint.send())
      this.#links.send(endpoint.router)
    } while (ready.size > 0)
    const { dueAt, now } = endpoint.time
    if (dueAt >= this.#wakeAt || dueAt === Number.POSITIVE_INFINITY) return
    this.#stopWaiting()
    this.#wakeAt = dueAt
    this.#stopWaiting = this.#parts.clock.after(Math.max(1, dueAt - now), () => this.#ticked())
  }

  /**
   * As `turn`, for what others have sent: it also notifies each channel that its list has changed.
   */
  #heard(act: (endpoint: Endpoint) => void): void {
    this.turn((endpoint) => {
      act(endpoint)
      if (this.#parts.goneAfter === 0 && endpoint.time.dueAt <= endpoint.time.now) endpoint.ticked()
    })
    for (const line of [...this.#lines.values()]) line.flush()
  }

  #ticked(): void {
    const now = this.#parts.clock.now()
    if (this.#endpoint === null || this.#endpoint.time.dueAt > now) return
    this.#stopWaiting()
    this.#wakeAt = Number.POSITIVE_INFINITY
    this.#heard((endpoint) => endpoint.ticked())
  }

  async #connect(): Promise<void> {
    const { sessions, clock, connect } = this.#parts
    for (;;) {
      try {
        await sessions.connected()
      } catch {
        // There will be no other session, because the keeper is closed.
        this.#isOver = true
        this.#over.abort()
        return
      }
      const session = sessions.client.sessionId
      try {
        return this.#greet(await connect(session, () => this.#ticked()), session)
      } catch {
        await new Promise<void>((resolve) => void clock.after(RETRY_MS, resolve))
      }
    }
  }

  /** The replica answers with its id, and then sends all announcements that it knows. */
  #greet(link: ByteChannel, session: SessionId): void {
    this.#link = link
    link.onclose = () => this.#disconnected()
    link.onframe = (frame) => this.#connected(link, session, new Reader(frame).long() as NodeId)
    link.send(HELLO)
  }

  #connected(link: ByteChannel, session: SessionId, replica: NodeId): void {
    this.#session = session
    this.#links = new PulledLinks(LINK_BYTES)
    const messagesOf = this.#links.add(replica, link)
    link.ondrain = () => this.turn(({ router }) => router.ready.add(replica))
    link.onframe = (frame) =>
      this.#heard((endpoint) => {
        try {
          for (const message of messagesOf(frame)) endpoint.received(message)
        } catch (error) {
          if (!(error instanceof DecodeError)) throw error
          link.close(`unreadable: ${error.message}`)
        }
      })
    this.#endpoint = new Endpoint(session, ++this.#connections, replica, this.#parts.goneAfter)
    this.turn((endpoint) => {
      if (this.#isHidden) endpoint.view(true)
      for (const line of this.#lines.values()) line.connected(endpoint)
    })
  }

  #disconnected(): void {
    this.#endpoint = null
    this.#link = null
    this.#unsent = 0
    this.#stopWaiting()
    this.#wakeAt = Number.POSITIVE_INFINITY
    for (const line of [...this.#lines.values()]) line.disconnected()
    this.#parts.clock.after(RETRY_MS, () => void this.#connect())
  }
}
