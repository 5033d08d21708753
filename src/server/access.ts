import { unquoted } from './settings/sources.ts'
import { within } from './within.ts'

/**
 * A result of `authorize` that accepts the connection, like `true`, and sets an owner or a quota.
 */
export interface Authorization {
  /**
   * Your id for the user, up to 256 characters. An ensemble's log, which the signaling server
   * stores, belongs to the first owner that uses it.
   */
  readonly owner?: string
  /**
   * The most bytes that all logs of this owner may use together. Without an owner, it limits only
   * the log that this connection uses. It overrides `keepBytesPerEnsemble`, and the stored quota is
   * updated whenever the owner connects. With `Infinity`, only `keepBytes` applies.
   */
  readonly quota?: number
}

/** An accepted connection's authorization, and its route: the hash of the ensemble's name. */
export interface Access extends Authorization {
  readonly route?: string
}

const OWNER_LENGTH_MAX = 256
/**
 * In milliseconds. A page gives up its connection after this time, and a request that still waited
 * would keep counting towards the limits on connections.
 */
const AUTHORIZE_WITHIN = 10_000

/** Returns the route in a connection's URL, or null if it has no valid one. */
export function routeIn(url: URL): string | null {
  const route = url.searchParams.get('route') ?? ''
  return /^[0-9a-f]{32}$/.test(route) ? route : null
}

/**
 * Returns the forms in which a page may present the token: as the operator has typed it, without
 * quotes and blanks, and as it arrives if it is pasted into a URL unescaped, where `+` is a blank.
 */
export function acceptedTokens(typed: string): readonly string[] {
  const meant = unquoted(typed)
  const pasted = (token: string): string => new URLSearchParams(`t=${token.replaceAll('&', '%26')}`).get('t') ?? token
  return [...new Set([typed, meant, pasted(typed), pasted(meant)])]
}

/**
 * Calls the application's `authorize` for a connection. Resolves with null if the connection is
 * refused. If `authorize` throws, takes too long or returns invalid fields, that is also reported
 * to `failed`.
 */
export async function decideAccess(
  authorize: () => unknown,
  route: string | null,
  failed: (message: string) => void,
): Promise<Access | null> {
  const refusing =
    (what: string) =>
    (error: unknown): false => {
      failed(`authorize ${what}, so a connection was refused: ${String(error)}`)
      return false
    }
  const call = async (): Promise<unknown> => authorize()
  const answer = await within(AUTHORIZE_WITHIN, call().catch(refusing('has thrown'))).catch(refusing('has timed out'))
  const routed = route === null ? {} : { route }
  if (answer === true) return routed
  // An object with neither `owner` nor `quota` refuses the connection. A program may return some
  // unrelated object by accident, and that must not grant access.
  const { owner, quota } = (typeof answer === 'object' ? (answer ?? {}) : {}) as Authorization
  if (owner === undefined && quota === undefined) return null
  const isOwner = owner === undefined || (typeof owner === 'string' && owner.length <= OWNER_LENGTH_MAX)
  // The quota is stored as JSON, which has no `Infinity`.
  const bytes = quota === Number.POSITIVE_INFINITY ? Number.MAX_SAFE_INTEGER : quota
  if (isOwner && (bytes === undefined || (Number.isFinite(bytes) && bytes >= 0)))
    return { ...routed, ...(owner !== undefined && { owner }), ...(bytes !== undefined && { quota: bytes }) }
  failed(
    `authorize must return an owner of up to ${OWNER_LENGTH_MAX} characters and a quota in bytes, so a connection was refused.`,
  )
  return null
}
