import type { ReplicaId } from './ids.ts'

/**
 * The messages between a page and the exchange (workers/exchange.ts), which hands ports from one
 * page of this browser to another. `page`, `from` and `to` are names of pages, made of the
 * ensemble's and the replica's id.
 */
export type ExchangeMessage =
  /** A page is there, or goes. The exchange sends `enter` back as soon as it knows the page. */
  | { readonly kind: 'enter' | 'leave'; readonly page: string }
  /**
   * Offers a link. Three ports come with it, which are the receiver's ends of the channels for
   * control, for streams and for what pages say to each other; older releases send and take only
   * the first two. The answer has the same token.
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
  | { readonly kind: 'answer'; readonly to: string; readonly token: string; readonly taken: boolean }
