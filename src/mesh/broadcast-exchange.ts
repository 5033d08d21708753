import type { EnsembleId, ReplicaId } from '../base/ids.ts'

/** An offer of a link over the BroadcastChannel that `token` names. */
export interface BroadcastOffer {
  readonly from: ReplicaId
  readonly incarnation: number
  readonly attempt: number
  readonly token: string
}

/** A page posts `enter` once, and each page that is already there answers `here`. */
type Body =
  | { readonly kind: 'enter' | 'here' }
  | {
      readonly kind: 'offer'
      readonly to: ReplicaId
      readonly toIncarnation: number
      readonly attempt: number
      readonly token: string
    }

type Sender = Pick<BroadcastOffer, 'from' | 'incarnation'>

export interface BroadcastListener {
  /** Called when a member turns out to be reachable this way. */
  found(peer: ReplicaId): void
  offered(offer: BroadcastOffer): void
}

/**
 * Links pages of one browser, without a network. The pages only agree on the name of a
 * BroadcastChannel, which their workers open. An offer has no answer and no timeout of its own: a
 * busy page accepts it late, and the handshake shows whether it did.
 */
export class BroadcastExchange {
  /** The latest incarnation with which each member of this browser has entered. */
  readonly #members = new Map<ReplicaId, number>()
  #channel: BroadcastChannel | null = null
  #self: Sender | null = null

  enter(ensemble: EnsembleId, self: Sender, listener: BroadcastListener): void {
    this.#self = self
    this.#channel = new BroadcastChannel(`tabkeeper-links:${ensemble}`)
    this.#channel.onmessage = ({ data }: MessageEvent<Sender & Body>) => {
      if (data.kind === 'enter') this.#post({ kind: 'here' })
      // An evicted page that wakes gets the offers to its successor too, and would break those links.
      if (data.kind === 'offer' && data.to === self.from && data.toIncarnation === self.incarnation)
        listener.offered(data)
      // An evicted page that wakes still answers, after its successor has entered.
      if ((this.#members.get(data.from) ?? -1) >= data.incarnation) return
      this.#members.set(data.from, data.incarnation)
      listener.found(data.from)
    }
    this.#post({ kind: 'enter' })
  }

  /** Offers a link to this incarnation of a member. Returns its token, or null if that is unknown. */
  offer(to: ReplicaId, incarnation: number, attempt: number): string | null {
    if (this.#members.get(to) !== incarnation) return null
    const token = crypto.randomUUID()
    this.#post({ kind: 'offer', to, toIncarnation: incarnation, attempt, token })
    return token
  }

  close(): void {
    this.#channel?.close()
    this.#channel = null
  }

  #post(body: Body): void {
    this.#channel?.postMessage({ ...this.#self, ...body })
  }
}
