import type { IncomingMessage } from 'node:http'
import { KeeperError } from '../../base/errors.ts'
import { refuse } from '../../client/arguments.ts'

/** A TCP address to listen at or to connect to. */
export interface Address {
  /** A host name or an IP address. An IPv6 address is written without brackets. */
  readonly host: string
  /** The port, from 0 to 65535. For listening, 0 picks any free port. */
  readonly port: number
}

/**
 * Parses `host:port`, `[v6]:port`, or, if there is a default port, `host`. Throws BadArguments,
 * which names `argument`.
 */
export function parseAddress(text: string, argument: string, defaultPort?: number): Address {
  const match = /^(?:\[(?<v6>[0-9a-fA-F:.]+)\]|(?<host>[^:[\]\s]*))(?::(?<port>\d{1,5}))?$/.exec(text)
  const host = match?.groups?.['v6'] ?? match?.groups?.['host'] ?? ''
  const port = match?.groups?.['port'] === undefined ? defaultPort : Number(match.groups['port'])
  if (host === '' || port === undefined || port > 65_535) {
    throw new KeeperError('BadArguments', `${argument} must be host:port, not ${JSON.stringify(text)}`, {
      path: argument,
    })
  }
  return { host, port }
}

/** Parses a comma-separated list of addresses. */
export const parseAddresses = (text: string, argument: string, defaultPort?: number): readonly Address[] =>
  text.split(',').map((one) => parseAddress(one.trim(), argument, defaultPort))

/**
 * Throws BadArguments, which names `argument`, if the address is invalid. Without this check, Node
 * would listen on all interfaces if the host is missing, and on any free port if the port is
 * missing.
 */
export function checkAddress(address: Address, argument: string): void {
  if (typeof address !== 'object' || address === null) throw refuse(argument, 'must be { host, port }')
  const { host, port } = address
  if (typeof host !== 'string' || host === '') throw refuse(`${argument}.host`, 'must be a name or an address')
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw refuse(`${argument}.port`, 'must be a whole number up to 65535')
}

/**
 * Describes why a connection attempt failed. If a host name resolves to several addresses, Node's
 * error has an empty message, so its code is used instead.
 */
export function dialFailure(error: unknown): string {
  const { message, code } = error as { readonly message?: string; readonly code?: string }
  return message || code || String(error)
}

export const formatAddress = ({ host, port }: Address): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`

/** Converts an IPv4-mapped IPv6 address (`::ffff:1.2.3.4`) to plain IPv4. */
export const plainAddress = (address: string | undefined): string => (address ?? '').replace(/^::ffff:/, '')

/**
 * Returns a function that reads the client's address from a header set by a reverse proxy, or an
 * empty string if the header is missing. If the header is a list, the last entry is used: the proxy
 * appended it, whereas clients can forge all others.
 */
export const addressInHeader =
  (name: string) =>
  ({ headers }: IncomingMessage): string =>
    String(headers[name.toLowerCase()] ?? '')
      .split(',')
      .at(-1)
      ?.trim() ?? ''

/**
 * Returns the address under which a client's connections are counted: the result of `addressOf`, or
 * else the socket's remote address.
 */
export const addressOfClient = (
  request: IncomingMessage,
  addressOf: ((request: IncomingMessage) => string) | undefined,
): string => addressOf?.(request) || plainAddress(request.socket.remoteAddress)
