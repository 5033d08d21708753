import type { ReplicaId } from './ids.ts'

/**
 * The messages between a page and the *exchange* (workers/exchange.ts), a SharedWorker that passes
 * MessagePorts between pages of one browser, so that they can link without WebRTC. `page`, `from`
 * and `to` are page names, made of the ensemble's id and the replica's id.
 */
export type ExchangeMessage =
  /** Registers or unregisters a page. The exchange echoes `enter` to confirm the registration. */
  | { readonly kind: 'enter' | 'leave'; readonly page: string }
  /**
   * Offers a link. The message transfers three ports, the receiver's ends of the link's channels:
   * for control, for streams, and for messages between pages. Older releases send and accept only
   * the first two. `replica` is the sender's id, and `incarnation` grows with each of its starts.
   */
  | {
      readonly kind: 'offer'
      readonly from: string
      readonly to: string
      readonly token: string
      readonly replica: ReplicaId
      readonly incarnation: number
      readonly attempt: number
    }
  /** Answers the offer with the same `token`. `taken` is true if the receiver has accepted it. */
  | { readonly kind: 'answer'; readonly to: string; readonly token: string; readonly taken: boolean }
