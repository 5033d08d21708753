import { hasCode } from '../../base/errors.ts'
import type { FramePipe } from '../../base/frame-pipe.ts'
import { Opaque } from '../../base/opaque.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { valuesAcrossSessions } from '../../recipes/across-sessions.ts'
import { nonce } from '../../recipes/context.ts'
import { after } from '../../recipes/deadline.ts'
import type { Watch } from '../../recipes/node-change.ts'
import { deleteNode, ensureNode } from '../../recipes/nodes.ts'
import { sessionIsOver, untilAnswered } from '../../recipes/retry.ts'
import type { QueueContext } from '../queue-context.ts'
import { type GuestLink, guestsPath, LINK, REPORT, readLink } from './guest-links.ts'
import type { GuestNetwork } from './guest-types.ts'
import { ServedGuest, type ServedGuestParts } from './served-guest.ts'

export interface GuestServiceParts extends Pick<ServedGuestParts, 'resultBytesMax' | 'openWorker' | 'check'> {
  readonly context: QueueContext
  readonly queue: string
  readonly network: GuestNetwork
}

// Times are in milliseconds.
const REPORT_EVERY = 1000
/** A link's topic stays open for this long after its end, so that the goodbyes can leave. */
const LINGER = 600
const GONE_KEPT = 20
/** A report must fit into one node. */
const REPORTED_MAX = 1000

/** Serves the guests of all links of one queue in this page, until `close`. */
export class GuestService extends Opaque implements AsyncDisposable {
  /** Resolves after `close`. Rejects with the reason if the service has stopped by itself. */
  readonly ended: Promise<void>
  readonly #parts: GuestServiceParts
  readonly #parent: string
  readonly #report: string
  readonly #stop = new AbortController()
  /** What ends each link that is known here, by the name of its node. */
  readonly #links = new Map<string, (reason: string, ends?: 'revoked' | 'expired') => Promise<unknown>>()
  readonly #guests = new Set<ServedGuest>()
  /** Set while a report is planned. */
  #stopReporting: (() => void) | null = null
  /** The session that has the report's node. */
  #reportedIn: ZnodeClient | null = null

  /** @internal `started` is called when the links that exist are served. */
  constructor(parts: GuestServiceParts, started: () => void) {
    super()
    this.#parts = parts
    this.#parent = guestsPath(parts.queue)
    this.#report = `${this.#parent}/${REPORT}${nonce(parts.context.random)}`
    this.ended = this.#serve(started)
    // A page that does not use `ended` must not get an unhandled rejection.
    this.ended.catch(() => undefined)
  }

  /** Gives the guests' tasks back. The guests look for another serving page. Idempotent. */
  async close(): Promise<void> {
    this.#stop.abort()
    await this.ended.catch(() => undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #serve(started: () => void): Promise<void> {
    try {
      await this.#followLinks(started)
    } finally {
      await this.#end()
    }
  }

  async #followLinks(started: () => void): Promise<void> {
    const { context } = this.#parts
    const { signal } = this.#stop
    const list = async (client: ZnodeClient, watch?: Watch) => {
      for (;;) {
        try {
          return await untilAnswered(client, () => client.getChildren(this.#parent, watch && { watch }), signal)
        } catch (error) {
          if (!hasCode(error, 'NoNode')) throw error
          await ensureNode(client, this.#parent)
        }
      }
    }
    const read = async (client: ZnodeClient) => {
      const { children, stat } = await list(client)
      const names = children.filter((name) => name.startsWith(LINK))
      const added = names.filter((name) => !this.#links.has(name))
      const links = await Promise.all(added.map((name) => readLink(client, `${this.#parent}/${name}`)))
      return { value: { names: new Set(names), links }, zxid: stat.pzxid }
    }
    const changes = valuesAcrossSessions(
      context,
      read,
      async (client, { zxid }, watch) => (await list(client, watch)).stat.pzxid === zxid,
      signal,
    )
    for await (const { names, links } of changes) {
      for (const [name, end] of this.#links) {
        if (names.has(name)) continue
        this.#links.delete(name)
        void end('the link was revoked', 'revoked')
      }
      for (const link of links) if (link !== null) this.#open(link)
      // The report's node ends with its session.
      if (this.#guests.size > 0 && this.#reportedIn !== context.client) this.#changed()
      started()
    }
  }

  #open(link: GuestLink): void {
    const { context, network } = this.#parts
    const { clock } = context
    const closed = new AbortController()
    let isOver = false
    const end = (reason: string, ends?: 'revoked' | 'expired'): Promise<unknown> => {
      if (!isOver) clock.after(LINGER, () => closed.abort())
      isOver = true
      stopTimer()
      const guests = [...this.#guests].filter(({ info }) => info.link === link.id)
      return Promise.all(guests.map((guest) => guest.drop(reason, ends)))
    }
    const expire = (): void => {
      void end('the link has expired', 'expired')
      // The next serving page tries again.
      deleteNode(context.client, `${this.#parent}/${LINK}${link.id}`).catch(() => undefined)
    }
    const left = link.ensemble === network.ensemble ? (link.until ?? Number.POSITIVE_INFINITY) - context.wallTime() : 0
    const stopTimer = left > 0 && Number.isFinite(left) ? after(clock, left, expire) : () => undefined
    this.#links.set(LINK + link.id, end)
    if (!(left > 0)) return expire()
    const free = { slots: link.slots }
    const accept = (pipe: FramePipe): void => {
      if (isOver) return pipe.close()
      const id = nonce(context.random)
      this.#guests.add(new ServedGuest(pipe, { ...this.#parts, id, clock, link, free, changed: this.#changed }))
    }
    network.listen(link, accept, closed.signal)
  }

  readonly #changed = (): void => {
    if (this.#stopReporting !== null || this.#stop.signal.aborted) return
    this.#stopReporting = this.#parts.context.clock.after(REPORT_EVERY, () => {
      this.#stopReporting = null
      // The report is only displayed, and the next change writes it again.
      this.#writeReport().catch(() => undefined)
    })
  }

  async #writeReport(): Promise<void> {
    const gone = [...this.#guests].filter(({ info }) => info.ended !== null)
    const forgotten = [
      ...gone.filter(({ info }) => info.slots === 0),
      ...gone.filter(({ info }) => info.slots > 0).slice(0, -GONE_KEPT),
    ]
    for (const guest of forgotten) this.#guests.delete(guest)
    const infos = [...this.#guests].map(({ info }) => info).filter(({ slots }) => slots > 0)
    const [{ client }, data] = [this.#parts.context, JSON.stringify(infos.slice(0, REPORTED_MAX))]
    if (this.#reportedIn === client) return void (await client.setData(this.#report, data))
    await client.create(this.#report, data, { mode: 'ephemeral', ifMissing: true })
    this.#reportedIn = client
  }

  async #end(): Promise<void> {
    this.#stop.abort()
    this.#stopReporting?.()
    await Promise.all([...this.#links.values()].map((end) => end('the serving page has stopped')))
    await deleteNode(this.#parts.context.client, this.#report).catch((error: unknown) => {
      if (!sessionIsOver(error)) throw error
    })
  }
}
