import type { IncomingMessage } from 'node:http'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import type { Authorization } from '../../server/access.ts'
import type { GrantTerms } from '../../server/bootstrap.ts'
import type { IceResult, IceServer } from '../../server/ice.ts'
import type { SignalLimits } from '../../server/limits.ts'
import { fromOptions } from '../../server/settings/sources.ts'
import type { Address } from '../net/address.ts'
import { logLine } from '../net/http-server.ts'
import { readSignalSettings } from './settings.ts'

/** Options for {@link SignalServer.start} and {@link attachSignal}. */
export interface SignalOptions extends SignalLimits {
  /**
   * The URL path that accepts connections, such as `/signal`. With {@link attachSignal}, requests
   * for other paths are left to the HTTP server's other listeners.
   *
   * @defaultValue every path
   */
  readonly path?: string
  /**
   * The origins whose pages may connect, such as `https://example.org`. Clients that send no
   * `Origin` header, which are not browsers, always pass this check. An entry that is no origin is
   * a warning, or an error if no valid one remains.
   *
   * @defaultValue any origin
   */
  readonly origins?: readonly string[]
  /**
   * A token that every connection must present in its URL, as `?token=…`. It must not be empty.
   *
   * @defaultValue no token is required
   */
  readonly token?: string
  /**
   * Decides whether a request may connect. It is called after the origin and the token were
   * accepted. Return `true`, or an {@link Authorization} with an owner or a quota, to accept the
   * request. Any other value refuses it, and so does an exception, a rejection, or a call that
   * takes longer than 10 s.
   *
   * `route` is the hash of the ensemble's name that {@link routeOf} returns. The page supplies it,
   * and it is null if the address has none.
   *
   * @defaultValue every request is accepted
   */
  readonly authorize?: (
    request: IncomingMessage,
    route: string | null,
  ) => boolean | Authorization | Promise<boolean | Authorization>
  /**
   * Returns the client's address, for the limit `connectionsPerAddress`. Set it behind a reverse
   * proxy, where every socket has the proxy's address. If it returns an empty string, the socket's
   * address is used.
   *
   * @defaultValue the socket's remote address
   */
  readonly addressOf?: (request: IncomingMessage) => string
  /**
   * The UDP port at which this server answers STUN, usually 3478. Pages use it under the host name
   * of their signaling URL. A number binds all interfaces. If the port is busy, the server warns,
   * and keeps trying. If a TURN server in `ice` has the same port, it may run on this machine, so
   * the port is left free, and pages use that server for STUN.
   *
   * @defaultValue STUN is not answered
   */
  readonly stun?: number | Address
  /**
   * Other STUN and TURN servers for pages that have no `iceServers` of their own, such as
   * `['stun:stun.example.org']`. A TURN server needs credentials or `turnSecret`, and either needs
   * `token`, `authorize` or `turnPublic`.
   *
   * A function is called with the arguments of `authorize` when a page connects, and then once an
   * hour, so its credentials must last longer. If it throws or takes over 2 s, that is logged, and
   * the page asks again after a minute.
   *
   * Percent-encode fixed credentials in a URL: `turn:USER:PASSWORD@HOST`. The flag `--ice` also
   * takes a provider's response as JSON.
   *
   * @defaultValue none
   */
  readonly ice?:
    | readonly (string | IceServer)[]
    | ((request: IncomingMessage, route: string | null) => IceResult | Promise<IceResult>)
  /**
   * coturn's `static-auth-secret`. Pages get credentials that last 24 hours for each TURN server in
   * `ice` that has none. It needs `token`, `authorize` or `turnPublic`.
   *
   * @defaultValue no credentials are issued
   */
  readonly turnSecret?: string
  /**
   * Allows `turnSecret`, or fixed credentials in `ice`, without `token` or `authorize`. Anyone can
   * then use your TURN server. It also turns off the warning about a function's credentials.
   *
   * @defaultValue false
   */
  readonly turnPublic?: boolean
  /**
   * The interval at which the server pings each client, in milliseconds. A client that has sent
   * nothing since the previous ping, not even a pong, is disconnected.
   *
   * @defaultValue 30000
   */
  readonly heartbeat?: number
  /**
   * A directory in which the server records which ensembles exist, so that pages can create
   * ensembles immediately after a restart. Without such records, no page may create an ensemble in
   * the first 30 s, while members report the existing ones. This option cannot be used if `keep` is
   * a PostgreSQL URL. If the directory has other entries, or other users can read it, new records
   * go into its subfolder `tabkeeper-founded`.
   *
   * Different kinds of stores can share a directory, except that these records and a replica cannot
   * both use one that was empty.
   *
   * @defaultValue nothing is recorded, unless `keep` is set
   */
  readonly data?: string
  /**
   * A directory or a `postgres://` URL where the server stores the log of every ensemble that has a
   * secret, encrypted by its pages. From that log, a device can read what the others have written
   * even while they are offline. The store also records which ensembles exist, so `data` is not
   * needed.
   *
   * A directory can be used by only one server process, and a database by any number. The store
   * must be initialized once, with `tabkeeper init` or `firstStart`. If the directory has other
   * entries then, or other users can read it, the store goes into its subfolder `tabkeeper-kept`.
   *
   * To add this option to a server that has `data`, pass both, and `firstStart` once.
   *
   * With PostgreSQL, the URL must name one host, and the data is in one table, `tabkeeper`:
   *
   * - Initializing needs `GRANT USAGE, CREATE ON SCHEMA public`. A server needs only `SELECT`,
   *   `INSERT`, `UPDATE` and `DELETE` on the table.
   * - For TLS, add `?sslmode=verify-full`, and `&sslrootcert=FILE` for a provider's own CA.
   *   `sslrootcert=system` verifies with Node's authorities. Unlike in `psql`, `prefer`, `require`
   *   and `verify-ca` also mean `verify-full`, unless you add `uselibpqcompat=true`. `no-verify`
   *   encrypts without a check.
   * - Each process uses up to six connections to the primary, and a statement may take 10 s.
   *   Without pages or health requests, it only looks for expired data once a day, which reads an
   *   estimated 40 MB a month for 2,000 logs.
   * - Limits on connections and rates apply to each process. Processes exchange their usage every
   *   2 s, and in between can together exceed `keepBytes` or an owner's quota.
   *
   * @defaultValue no logs are stored
   */
  readonly keep?: string
  /**
   * A direct `postgres://` URL of the database in `keep`, for the one connection that listens for
   * the other processes. Several processes need it if `keep` leads to a pooler in transaction mode.
   *
   * Without it, a process listens on a pooled connection, whose other users get its notifications.
   *
   * A process warns at its start if `NOTIFY` does not arrive.
   *
   * @defaultValue the URL in `keep`
   */
  readonly keepDirect?: string
  /**
   * Declares that no ensemble exists yet. The server then initializes an empty `keep` store, and
   * lets pages create ensembles immediately. Do not set it for a restart: a missing disk would be
   * mistaken for a new, empty store.
   *
   * @defaultValue false
   */
  readonly firstStart?: boolean
  /**
   * How long startup waits for a directory that another process still locks, or for an unreachable
   * database, in milliseconds.
   *
   * @defaultValue 0 (30000 for the command `tabkeeper signal`)
   */
  readonly openTimeout?: number
  /**
   * Receives a message when the store fails or recovers, and at most once a minute for each limit
   * that is reached.
   *
   * Refusals for the quota of an ensemble or an owner are only counted, in `/health` and
   * `/metrics`.
   *
   * @defaultValue writes the message to stderr, with a timestamp
   */
  readonly notice?: (message: string) => void
  /**
   * The timeouts and limits with which the server decides which page may create an ensemble. Times
   * are in milliseconds.
   *
   * @defaultValue `youth` 30 s, `lease` 10 s, `keep` 7 days, and `topicsMax` 10 million (100000
   * without a store)
   */
  readonly founding?: Partial<GrantTerms>
}

// The known options, each with the wrong names for which an error suggests it ("did you mean …?").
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
  stun: 'stunPort',
  ice: 'iceServers turn',
  turnSecret: 'staticAuthSecret',
  turnPublic: '',
  turnCredentialsPerMinute: '',
  keepDirect: 'directUrl',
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

/**
 * Returns the options in their normal form, or throws BadArguments. `hasServer` is true if signaling
 * is attached to an existing HTTP server, in which case there is no `listen` option.
 */
export function readSignalOptions(options: SignalOptions, hasServer: boolean): SignalOptions {
  checkOptions(options, hasServer ? SIGNAL : SERVER)
  const { authorize, addressOf, notice = logLine, founding } = options
  for (const [name, value] of Object.entries({ authorize, addressOf, notice }))
    if (value !== undefined && typeof value !== 'function') throw refuse(name, 'must be a function')
  if (founding !== undefined) checkOptions(founding, FOUNDING, 'founding')
  const settings = readSignalSettings(fromOptions(options), notice, authorize)
  return { ...settings, notice, ...(authorize && { authorize }), ...(addressOf && { addressOf }) }
}
