// The one reader of STUN and TURN servers, for pages, gateways and signaling servers. Browsers
// refuse a whole configuration for one bad URL, so nothing reaches WebRTC without it.

/** A server in normal form. It has exactly one URL. */
export interface ParsedIceServer {
  readonly urls: [string]
  readonly username?: string
  readonly credential?: string
}

export interface ParsedIce {
  /** A TURN server may still lack its credentials. */
  readonly servers: ParsedIceServer[]
  /** The URLs that WebRTC would refuse, without any password in them. */
  readonly unusable: string[]
  /** True if some part is neither a URL, a server nor a list. */
  isMalformed: boolean
}

const ICE_URL =
  /^(stuns?|turns?):(?:\/\/)?(?:([^:]+):(.+)@)?((?:[\w.-]+|\[[\da-f:.]+\])(?::(\d+))?)\/?(\?transport=(?:udp|tcp))?$/i
const DEPTH_MAX = 8

/**
 * Reads URLs, servers and lists of them, also within a provider's response: `iceServers`,
 * `ice_servers`, or the `uris` and `password` of the TURN REST API. The input may be untrusted.
 */
export function parseIceServers(given: unknown): ParsedIce {
  const parsed: ParsedIce = { servers: [], unusable: [], isMalformed: false }
  const read = (value: unknown, login: readonly unknown[], depth: number): void => {
    if (typeof value === 'string') {
      const server = serverOf(value.trim(), login)
      if (server === null) parsed.unusable.push(value.replace(/:.*@/s, ':'))
      else parsed.servers.push(server)
    } else if (typeof value !== 'object' || value === null || depth > DEPTH_MAX) parsed.isMalformed = true
    else if (Array.isArray(value)) for (const one of value) read(one, login, depth + 1)
    else {
      const { iceServers, ice_servers, urls, url, uris, username, credential, password } = value as Record<
        string,
        unknown
      >
      read(iceServers ?? ice_servers ?? urls ?? url ?? uris, [username, credential ?? password], depth + 1)
    }
  }
  read(given, [], 0)
  return parsed
}

/** `login` has the user name and the password for a URL that contains none. */
function serverOf(url: string, login: readonly unknown[]): ParsedIceServer | null {
  const [, scheme, user, password = '', address, port = 1, query = ''] = ICE_URL.exec(url) ?? []
  if (scheme === undefined || Number(port) < 1 || Number(port) > 65_535) return null
  // Browsers refuse a STUN URL with a query.
  if (/^stun/i.test(scheme)) return { urls: [`${scheme}:${address}`.toLowerCase()] }
  const urls: [string] = [`${scheme}:${address}${query}`.toLowerCase()]
  const [username, credential] = user === undefined ? login.map(textOf) : [user, password].map(decoded)
  return username && credential ? { urls, username, credential } : { urls }
}

const textOf = (value: unknown): string => (typeof value === 'string' || typeof value === 'number' ? String(value) : '')

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    // The text is not percent-encoded, and its `%` is meant literally.
    return text
  }
}

export const needsCredentials = ({
  urls,
  credential,
}: {
  readonly urls: unknown
  readonly credential?: string
}): boolean => credential === undefined && String(urls).startsWith('turn')
