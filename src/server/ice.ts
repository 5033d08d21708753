// The STUN and TURN servers that a signaling server announces to its pages.

import { toBase64, utf8 } from '../base/bytes.ts'
import { needsCredentials, type ParsedIceServer, parseIceServers } from '../base/ice-servers.ts'
import { RatesByAddress } from './rate-limit.ts'
import type { Refusals } from './refusals.ts'
import { readList } from './settings/readers.ts'
import { type Given, refuseSetting, unquoted, type Warn } from './settings/sources.ts'
import { within } from './within.ts'

/** A STUN or TURN server, like WebRTC's `RTCIceServer`. */
export interface IceServer {
  /** Its addresses, such as `stun:stun.example.org` or `turn:turn.example.org:3478?transport=tcp`. */
  readonly urls: string | readonly string[]
  /** The user name for TURN. */
  readonly username?: string
  /** The password for TURN. */
  readonly credential?: string
}

/**
 * What a function in the option `ice` returns: a list of URLs or servers, or an object that has
 * them in `iceServers`. The parsed responses of TURN providers' APIs work as they are.
 */
export type IceResult =
  | readonly (string | IceServer)[]
  | {
      /** The servers. */
      readonly iceServers: IceServer | readonly (string | IceServer)[]
    }

/** The answer to a page's message `ice`. */
export interface IceAnswer {
  readonly iceServers: readonly IceServer[]
  /** The UDP port at which this server answers STUN, under the host name that the page uses. */
  readonly stunPort?: number | undefined
  /** The milliseconds after which the page should ask again. */
  readonly refreshAfter?: number
  /** True if servers are missing, so that the page should prefer an earlier answer. */
  readonly partial?: true
}

// Times are in milliseconds.
const VALID_FOR = 24 * 3_600_000
const REFRESH_AFTER = { success: 3_600_000, limit: 10_000, failure: 60_000 } as const
const FUNCTION_WITHIN = 2000

export const NO_ICE =
  'No STUN server is set, so devices in different networks find no direct path, and this server relays their traffic.'

export const isLoopback = (host: string): boolean => /^(localhost|127\.[\d.]+|\[?::1\]?)$/i.test(host)

const EXPECTED = 'must be URLs such as stun:stun.example.org:3478 or turn:turn.example.org'

/** Reads the setting `ice`: a list of URLs and servers, or a provider's response, also as JSON. */
export function readIceSetting(given: Given): readonly ParsedIceServer[] {
  const isResponse = typeof given.value === 'object' && !Array.isArray(given.value)
  const value = isResponse ? given.value : (jsonIn(given) ?? readList(given))
  const { servers, unusable, isMalformed } = parseIceServers(value)
  if (isMalformed || unusable.length > 0) throw refuseSetting(given, EXPECTED)
  return servers
}

/** Returns the values of a setting whose texts are all JSON with objects, and otherwise null. */
function jsonIn({ value }: Given): unknown[] | null {
  try {
    return String(value).includes('{') ? [value].flat().map((text) => JSON.parse(unquoted(text as string))) : null
  } catch {
    return null
  }
}

/** The settings that decide who gets TURN credentials. */
export interface TurnAccess {
  readonly token?: string
  readonly authorize?: unknown
  readonly turnPublic?: boolean
}

/** True if every visitor is admitted, and the operator has not accepted that for TURN. */
export const isTurnExposed = ({ token, authorize, turnPublic }: TurnAccess): boolean =>
  token === undefined && authorize === undefined && !turnPublic

export const hasCredentials = (servers: readonly IceServer[]): boolean =>
  servers.some(({ credential }) => credential !== undefined)

/** Warns of the credentials that a function has returned. Unlike fixed ones, they may expire. */
export function warnOfExposedTurn(servers: readonly IceServer[], access: TurnAccess, warn: Warn): void {
  if (isTurnExposed(access) && hasCredentials(servers))
    warn(
      'Every visitor gets the TURN credentials of the function ice, and can use them at your expense. Set a token or authorize, or accept that with turnPublic (--turn-public, TABKEEPER_TURN_PUBLIC).',
    )
}

/** Calls the application's function. If it fails, this reports that, and resolves with null. */
export async function callIce(
  ice: () => IceResult | Promise<IceResult>,
  refusals: Refusals,
): Promise<readonly IceServer[] | null> {
  try {
    const { servers, unusable, isMalformed } = parseIceServers(await within(FUNCTION_WITHIN, ice()))
    if (!isMalformed && unusable.length === 0) return servers
    if (servers.length === 0) throw refuseSetting({ name: 'its result' }, EXPECTED)
    refusals.note(
      'iceFailed',
      `Pages do not get ${unusable.join(', ') || 'an entry'} from the function ice, whose entries ${EXPECTED}.`,
    )
    return servers
  } catch (error) {
    refusals.note('iceFailed', `The function ice has failed, so a page got no servers from it: ${String(error)}`)
    return null
  }
}

/** Answers the pages that ask for ICE servers, and issues TURN credentials at a limited rate. */
export class IceIssuer {
  readonly #secret: string | undefined
  readonly #rates: RatesByAddress
  readonly #refusals: Refusals

  constructor(secret: string | undefined, perMinute: number, refusals: Refusals) {
    this.#secret = secret
    this.#rates = new RatesByAddress(perMinute / 60, perMinute)
    this.#refusals = refusals
  }

  /** Answers with `fixed`, and with the servers of `more`, which works like `callIce`. */
  async answer(
    address: string,
    fixed: readonly IceServer[],
    more?: () => Promise<readonly IceServer[] | null>,
  ): Promise<IceAnswer> {
    if (more === undefined && this.#secret === undefined) return { iceServers: fixed }
    if (!this.#rates.take(address, performance.now())) {
      this.#refusals.atLimit('turnCredentialsPerMinute', `${address} asks for TURN credentials too often`)
      return partialAnswer(fixed, REFRESH_AFTER.limit)
    }
    const added = more === undefined ? [] : await more()
    if (added === null) return partialAnswer(fixed, REFRESH_AFTER.failure)
    const found = [...fixed, ...added]
    if (this.#secret === undefined && found.some(needsCredentials)) {
      this.#refusals.note('iceFailed', 'A TURN server in ice has no credentials, and there is no turnSecret.')
      return partialAnswer(found, REFRESH_AFTER.failure)
    }
    const credentials = this.#secret === undefined ? {} : await turnCredentials(this.#secret)
    const iceServers = found.map((one) => (needsCredentials(one) ? { ...one, ...credentials } : one))
    return { iceServers, refreshAfter: REFRESH_AFTER.success }
  }
}

const partialAnswer = (servers: readonly IceServer[], refreshAfter: number): IceAnswer => ({
  iceServers: servers.filter((one) => !needsCredentials(one)),
  refreshAfter,
  partial: true,
})

/**
 * Generates credentials for coturn's `use-auth-secret`. The user name has the expiry and a random
 * part, so that coturn's quota for each user applies to one page.
 */
async function turnCredentials(secret: string): Promise<Omit<IceServer, 'urls'>> {
  const username = `${Math.floor((Date.now() + VALID_FOR) / 1000)}:${crypto.randomUUID().slice(0, 8)}`
  const key = await crypto.subtle.importKey('raw', utf8(secret), { name: 'HMAC', hash: 'SHA-1' }, false, ['sign'])
  const mac = new Uint8Array(await crypto.subtle.sign('HMAC', key, utf8(username)))
  return { username, credential: toBase64(mac) }
}
