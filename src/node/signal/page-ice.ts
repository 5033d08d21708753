import type { IncomingMessage } from 'node:http'
import { withoutRepeats } from '../../base/without-repeats.ts'
import {
  callIce,
  type IceAnswer,
  IceIssuer,
  type IceServer,
  isLoopback,
  NO_ICE,
  warnOfExposedTurn,
} from '../../server/ice.ts'
import type { Limits } from '../../server/limits.ts'
import type { Refusals } from '../../server/refusals.ts'
import type { SignalOptions } from './options.ts'
import { StunResponder } from './stun.ts'

/** The ICE servers that pages get from a server in Node: those of `ice`, and its own for STUN. */
export class PageIce {
  readonly #options: SignalOptions
  readonly #warnOnce: (message: string) => void
  readonly #issuer: IceIssuer
  #stun: StunResponder | null = null
  /** The TURN server that has the port of `stun`, as the STUN server that pages get instead. */
  #substitute: IceServer | null = null
  readonly #refusals: Refusals

  /** The options must be in their normal form, in which `ice` has no bare URLs. */
  constructor(options: SignalOptions, limits: Limits, refusals: Refusals, notice: (message: string) => void) {
    const { ice, stun, turnSecret } = options
    this.#options = options
    this.#warnOnce = withoutRepeats(notice)
    this.#issuer = new IceIssuer(turnSecret, limits.turnCredentialsPerMinute, refusals)
    this.#refusals = refusals
    if (Array.isArray(ice)) this.#review(ice)
    if (stun !== undefined && this.#substitute === null) this.#stun = new StunResponder(stun, refusals, notice)
  }

  /** Warns once of missing settings, if this address of the server or a page is not a local one. */
  warnIfMissing(host: string): void {
    const { ice, stun } = this.#options
    if ((ice ?? stun) === undefined && !isLoopback(host))
      this.#warnOnce(`${NO_ICE} Add --stun 3478 or --ice URL (stun, ice).`)
  }

  /** Returns the function that answers this connection's messages `ice`. */
  of(request: IncomingMessage, route: string | null, address: string): () => Promise<IceAnswer> {
    const { ice = [] } = this.#options
    return async () => {
      this.warnIfMissing(address)
      await this.#stun?.attempted
      const answer = await (typeof ice === 'function'
        ? this.#issuer.answer(address, [], () => callIce(() => ice(request, route), this.#refusals))
        : this.#issuer.answer(address, ice as readonly IceServer[]))
      this.#review(answer.iceServers)
      return { ...answer, iceServers: answer.iceServers.concat(this.#substitute ?? []), stunPort: this.#stun?.port }
    }
  }

  close(): void {
    this.#stun?.close()
  }

  /**
   * Warns of exposed credentials, and leaves the port of `stun` to a TURN server that has it, since
   * coturn exits if its port is taken. The TURN server's host is not compared, because a machine
   * behind NAT cannot tell which public names and addresses are its own.
   */
  #review(servers: readonly IceServer[]): void {
    warnOfExposedTurn(servers, this.#options, this.#warnOnce)
    const { stun } = this.#options
    const port = typeof stun === 'object' ? stun.port : stun
    const turn = servers.map(turnAddressOf).find((address) => address?.endsWith(`:${port}`))
    if (!turn || this.#substitute !== null) return
    this.#substitute = { urls: [`stun:${turn}`] }
    this.#stun?.close()
    this.#stun = null
    this.#warnOnce(
      `UDP port ${port} is left free for the TURN server ${turn}, and pages use that for STUN too. Remove stun (--stun), or give it another port.`,
    )
  }
}

/** Returns `HOST:PORT` of a TURN server, or null for a STUN server. */
function turnAddressOf({ urls }: IceServer): string | null {
  const [, tls, host, port = tls ? 5349 : 3478] = /^turn(s?):(\[.*\]|[^:?]+)(?::(\d+))?/.exec(String(urls)) ?? []
  return host === undefined ? null : `${host}:${port}`
}
