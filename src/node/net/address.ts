import type { IncomingMessage } from 'node:http'
import { KeeperError } from '../../base/errors.ts'
import { refuse } from '../../client/arguments.ts'

export interface Address {
  readonly host: string
  readonly port: number
}

/**
 * Reads `host:port`, `[v6]:port`, or, if there is a default port, `host`. Throws BadArguments with
 * the argument's name.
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

/** Reads several addresses, separated by commas. */
export const parseAddresses = (text: string, argument: string, defaultPort?: number): readonly Address[] =>
  text.split(',').map((one) => parseAddress(one.trim(), argument, defaultPort))

/**
 * Throws BadArguments with the argument's name. Without this check, a server would listen on all
 * interfaces if the host is missing, and on any free port if the port is.
 */
export function checkAddress(address: Address, argument: string): void {
  if (typeof address !== 'object' || address === null) throw refuse(argument, 'must be { host, port }')
  const { host, port } = address
  if (typeof host !== 'string' || host === '') throw refuse(`${argument}.host`, 'must be a name or an address')
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw refuse(`${argument}.port`, 'must be a whole number up to 65535')
}

/**
 * The reason why a connection failed. If a name has several addresses, Node's error has an empty
 * message, and only the code says why.
 */
export function dialFailure(error: unknown): string {
  const { message, code } = error as { readonly message?: string; readonly code?: string }
  return message || code || String(error)
}

export const formatAddress = ({ host, port }: Address): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`

/** Writes an IPv4 address in its usual form if the socket gives it as an IPv6 address. */
export const plainAddress = (address: string | undefined): string => (address ?? '').replace(/^::ffff:/, '')

/**
 * Reads the client's address from a header that a reverse proxy sets. Of a list, the last entry
 * counts: the proxy has added it, and clients can write all others. Empty without that header.
 */
export const addressInHeader =
  (name: string) =>
  ({ headers }: IncomingMessage): string =>
    String(headers[name.toLowerCase()] ?? '')
      .split(',')
      .at(-1)
      ?.trim() ?? ''

/**
 * The address by which a client's connections are counted. If `addressOf` gives none, it is that of
 * the socket.
 */
export const addressOfClient = (
  request: IncomingMessage,
  addressOf: ((request: IncomingMessage) => string) | undefined,
): string => addressOf?.(request) || plainAddress(request.socket.remoteAddress)
