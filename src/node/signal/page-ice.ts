import type { IncomingMessage } from 'node:http'
import { callIce, type IceAnswer, IceIssuer, type IceServer, isLoopback, NO_ICE } from '../../server/ice.ts'
import type { Limits } from '../../server/limits.ts'
import type { Refusals } from '../../server/refusals.ts'
import type { SignalOptions } from './options.ts'
import { StunResponder } from './stun.ts'

/** The ICE servers that pages get from a server in Node: those of `ice`, and its own for STUN. */
export class PageIce {
  readonly #ice: NonNullable<SignalOptions['ice']>
  readonly #issuer: IceIssuer
  readonly #stun: StunResponder | null
  readonly #refusals: Refusals
  /** Null if ICE is configured, or the operator has been told that it is not. */
  #warn: ((message: string) => void) | null

  /** The options must be in their normal form, in which `ice` has no bare URLs. */
  constructor(
    { ice, stun, turnSecret }: SignalOptions,
    limits: Limits,
    refusals: Refusals,
    notice: (message: string) => void,
  ) {
    this.#ice = ice ?? []
    this.#issuer = new IceIssuer(turnSecret, limits.turnCredentialsPerMinute, refusals)
    this.#stun = stun === undefined ? null : new StunResponder(stun, refusals, notice)
    this.#refusals = refusals
    this.#warn = (ice ?? stun) === undefined ? notice : null
  }

  /** Warns once of missing settings, if this address of the server or a page is not a local one. */
  warnIfMissing(host: string): void {
    if (isLoopback(host)) return
    this.#warn?.(`${NO_ICE} Add --stun 3478 or --ice URL (stun, ice).`)
    this.#warn = null
  }

  /** Returns the function that answers this connection's messages `ice`. */
  of(request: IncomingMessage, route: string | null, address: string): () => Promise<IceAnswer> {
    const ice = this.#ice
    return async () => {
      this.warnIfMissing(address)
      await this.#stun?.attempted
      const answer = await (typeof ice === 'function'
        ? this.#issuer.answer(address, [], () => callIce(() => ice(request, route), this.#refusals))
        : this.#issuer.answer(address, ice as readonly IceServer[]))
      return { ...answer, stunPort: this.#stun?.port }
    }
  }

  close(): void {
    this.#stun?.close()
  }
}
