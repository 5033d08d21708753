import type { ReplicaId } from '../../base/ids.ts'
import type { Endpoint } from '../../channels/endpoint.ts'
import { LINK_BYTES } from '../../channels/limits.ts'
import type { NodeId } from '../../channels/messages.ts'
import { DecodeError, Reader } from '../../jute/reader.ts'
import { Writer } from '../../jute/writer.ts'
import type { ByteChannel } from '../../transport/byte-channel.ts'
import { PulledLinks } from '../../transport/pulled-links.ts'

/**
 * The first byte of a frame in which a page says which node it is. Frames with messages begin with
 * 0 or 128: see framing.ts.
 */
const HELLO = 5

/** Opens a link to the page of another member, if its connection has one that is not in use. */
export type OpenDirect = (peer: ReplicaId) => ByteChannel | null

interface Direct {
  readonly link: ByteChannel
  /** The other page; null until it has said hello. */
  page: NodeId | null
}

/**
 * A page's links to the pages of other browsers. What they say to each other then needs no worker,
 * and arrives sooner. A link is used once both pages have said hello.
 */
export class DirectPages {
  readonly #open: OpenDirect
  /** Does something with what the page knows of others, and then sends what waits. */
  readonly #turn: (act: (endpoint: Endpoint) => void) => void
  /** By the member whose page it is. */
  readonly #directs = new Map<ReplicaId, Direct>()
  #links = new PulledLinks<NodeId>(LINK_BYTES)

  constructor(open: OpenDirect, turn: (act: (endpoint: Endpoint) => void) => void) {
    this.#open = open
    this.#turn = turn
  }

  /** This page is another node than before, or begins anew. */
  connected({ router }: Endpoint): void {
    this.#links = new PulledLinks(LINK_BYTES)
    for (const direct of this.#directs.values()) {
      direct.page = null
      greet(direct.link, router.self, false)
    }
  }

  /** Opens links to pages that have none yet. */
  look({ router }: Endpoint): void {
    for (const { session, links } of router.routes.announcements) {
      const member = links[0] as number as ReplicaId | undefined
      if (session === 0n || member === undefined || this.#directs.has(member)) continue
      const link = this.#open(member)
      if (link !== null) this.#add(member, link, router.self)
    }
  }

  send({ direct }: Endpoint): void {
    this.#links.send(direct)
  }

  #add(member: ReplicaId, link: ByteChannel, self: NodeId): void {
    const direct: Direct = { link, page: null }
    this.#directs.set(member, direct)
    let messagesOf: (frame: Uint8Array) => readonly Uint8Array[] = () => []
    link.onframe = (frame) =>
      this.#turn((endpoint) => {
        try {
          if (frame[0] === HELLO) {
            const reader = new Reader(frame.subarray(1))
            const [knowsThis, page] = [reader.bool(), reader.long() as NodeId]
            // The answer to a hello that has crossed with the other page's.
            if (knowsThis && direct.page === page) return
            if (!knowsThis) greet(link, endpoint.router.self, true)
            direct.page = page
            messagesOf = this.#links.add(page, link)
            endpoint.linked(page, true)
          } else if (direct.page !== null)
            for (const message of messagesOf(frame)) endpoint.receivedFrom(direct.page, message)
        } catch (error) {
          if (!(error instanceof DecodeError)) throw error
          link.close(`unreadable: ${error.message}`)
        }
      })
    link.ondrain = () =>
      this.#turn((endpoint) => {
        if (direct.page !== null) endpoint.direct.ready.add(direct.page)
      })
    link.onclose = () => {
      this.#directs.delete(member)
      this.#turn((endpoint) => {
        if (direct.page !== null) endpoint.linked(direct.page, false)
      })
    }
    link.beginFlowControl?.()
    greet(link, self, false)
  }
}

/** `knowsOther`: has the other page said hello, too? */
const greet = (link: ByteChannel, self: NodeId, knowsOther: boolean): void =>
  link.send(new Writer().byte(HELLO).bool(knowsOther).long(self).finish())
