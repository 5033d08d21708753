import type { IncomingMessage } from 'node:http'
import { checkAmount, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import type { Authorization } from '../../server/access.ts'
import type { GrantTerms } from '../../server/bootstrap.ts'
import { LIMIT_NAMES, type SignalLimits } from '../../server/limits.ts'
import type { Address } from '../net/address.ts'
import { isPostgresUrl } from '../stores/node-store.ts'

export interface SignalOptions extends SignalLimits {
  /**
   * The path that accepts connections, such as `/signal`. Default: every path. Requests to other
   * paths are left to the server's other listeners.
   */
  readonly path?: string
  /**
   * Origins of pages that may connect, such as `https://example.org`. Default: any. Programs that
   * send no origin may always connect.
   */
  readonly origins?: readonly string[]
  /** If given, a connection must bring it: `?token=…`. Default: none is needed. */
  readonly token?: string
  /**
   * Decides whether a request may connect, after its origin and token were accepted. `true` or an
   * owner and a quota accept it. Anything else refuses it, and so does a rejection. `route` is
   * `routeOf` the ensemble's name, as the page states it, or null for a page of an older release.
   */
  readonly authorize?: (
    request: IncomingMessage,
    route: string | null,
  ) => boolean | Authorization | Promise<boolean | Authorization>
  /**
   * The client's address, by which connections are limited. Needed behind a reverse proxy, where
   * the socket has the proxy's address. If it returns an empty text, the socket's address counts.
   */
  readonly addressOf?: (request: IncomingMessage) => string
  /**
   * How often the server pings each client, in milliseconds; default 30 000. It disconnects a
   * client that has sent nothing since the ping before.
   */
  readonly heartbeat?: number
  /**
   * A directory in which the server records which topics have an ensemble, so that a restart needs
   * no pause. Without records, no page may found an ensemble in the first 30 s, in which members
   * report the existing ones. Default: nothing is recorded.
   */
  readonly data?: string
  /**
   * A directory or a `postgres://` URL where the server keeps the data of all ensembles that have a
   * secret, sealed by their pages. A device that is opened alone reads there what the others have
   * saved. It has what `data` has, too. A directory serves one process, and a database any number.
   * It must be initialized, by `tabkeeper init` or `firstStart`. Default: nothing is kept.
   */
  readonly keep?: string
  /**
   * States that no ensemble exists yet: `keep` is initialized, and the first page may create an
   * ensemble immediately. Not for a restart.
   */
  readonly firstStart?: boolean
  /**
   * For how many milliseconds the start waits for a directory that another process still locks, or
   * for a database that is away. Default: 0; the command waits for 30 000.
   */
  readonly openTimeout?: number
  /**
   * Gets a message when the store fails or recovers, and at most once a minute for each limit that
   * is reached. Default: it is written to stderr, with the time.
   */
  readonly notice?: (message: string) => void
  /** The times and limits by which the server decides which page may found an ensemble. */
  readonly founding?: Partial<GrantTerms>
}

const SIGNAL: WrongNames<SignalOptions> = {
  path: 'url',
  origins: 'origin cors allowedOrigins',
  token: 'secret password',
  authorize: 'auth verifyClient',
  addressOf: 'ip clientAddress',
  connectionsPerAddress: 'perAddress maxPerAddress',
  connectionsMax: 'maxConnections',
  messagesPerSecond: 'rate rateLimit',
  messageBytesMax: 'maxPayload frameBytesMax',
  linkBytesPerSecond: 'bytesPerSecond links',
  signalBytesPerSecond: '',
  logBytesPerSecond: '',
  unsentBytesMax: 'bufferedBytesMax backpressureLimit',
  topicsPerConnection: 'topicsMax maxTopics',
  openTopicsMax: '',
  subscribersPerTopic: 'subscribersMax',
  openTimeout: 'timeout',
  heartbeat: 'pingInterval keepAlive',
  data: 'directory dir memory',
  keep: 'store folder storage database',
  keepBytes: 'keepBytesMax storageBytes',
  keepBytesPerEnsemble: 'bytesPerEnsemble',
  keepDays: 'expire maxAge retention',
  firstStart: 'first fresh',
  notice: 'onNotice log',
  founding: 'grants',
}
const FOUNDING: WrongNames<GrantTerms> = { youth: 'grace', lease: 'ttl', keep: 'remember', topicsMax: 'maxTopics' }
const SERVER: WrongNames<SignalOptions & { readonly listen: Address }> = { ...SIGNAL, listen: 'address port host' }

/** It would become a directory, with the URL's password in its name. */
export const isOtherUrl = (place: string): boolean => /^\w{2,}:\/\//.test(place) && !isPostgresUrl(place)

/** The longest delay of a timer, milliseconds. */
const TIMER_MAX = 2 ** 31 - 1

/**
 * Throws BadArguments. `hasServer`: signaling is attached to an existing HTTP server, so there is
 * no `listen`.
 */
export function checkSignalOptions(options: SignalOptions, hasServer: boolean): void {
  checkOptions(options, hasServer ? SIGNAL : SERVER)
  const { path, authorize, addressOf, data, keep, firstStart, notice, founding } = options
  if (path !== undefined && (typeof path !== 'string' || !path.startsWith('/')))
    throw refuse('path', 'must start with /')
  if (authorize !== undefined && typeof authorize !== 'function') throw refuse('authorize', 'must be a function')
  if (addressOf !== undefined && typeof addressOf !== 'function') throw refuse('addressOf', 'must be a function')
  if (data !== undefined && (typeof data !== 'string' || data === '' || isPostgresUrl(data)))
    throw refuse('data', 'must be a directory')
  if (keep !== undefined && (typeof keep !== 'string' || keep === '' || isOtherUrl(keep)))
    throw refuse('keep', 'must be a directory or a postgres:// URL')
  if (keep !== undefined && data !== undefined && isPostgresUrl(keep))
    throw refuse('data', 'does not go with PostgreSQL, which records the ensembles for all processes')
  for (const name of LIMIT_NAMES) {
    checkAmount(options[name], name)
    if (name.startsWith('keep') && options[name] !== undefined && keep === undefined)
      throw refuse(name, 'needs `keep`, a directory or a database')
  }
  if (firstStart !== undefined && typeof firstStart !== 'boolean') throw refuse('firstStart', 'must be true or false')
  if (notice !== undefined && typeof notice !== 'function') throw refuse('notice', 'must be a function')
  checkAmount(options.openTimeout, 'openTimeout')
  checkAmount(options.heartbeat, 'heartbeat', 1, TIMER_MAX)
  if (founding === undefined) return
  checkOptions(founding, FOUNDING, 'founding')
  for (const name of ['youth', 'lease', 'keep', 'topicsMax'] as const) checkAmount(founding[name], `founding.${name}`)
}
