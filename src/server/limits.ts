/**
 * The limits of a signaling server. Each also has a flag and an environment variable: for
 * `keepBytes`, these are `--keep-bytes` and `TABKEEPER_KEEP_BYTES`.
 */
export interface SignalLimits {
  /**
   * The most connections from one IP address.
   *
   * @defaultValue 1000
   */
  readonly connectionsPerAddress?: number
  /**
   * The most connections in total.
   *
   * A page uses one, the leader two, and a relayed link two more.
   *
   * @defaultValue 10000
   */
  readonly connectionsMax?: number
  /**
   * The most signaling messages per second from one connection. A burst of ten seconds' worth is
   * allowed; beyond that, the server closes the connection.
   *
   * @defaultValue 100
   */
  readonly messagesPerSecond?: number
  /**
   * The most bytes of signaling messages per second from one connection, enforced like
   * `messagesPerSecond`.
   *
   * @defaultValue 1 MiB
   */
  readonly signalBytesPerSecond?: number
  /**
   * The largest signaling message, in bytes. Messages that carry a relayed link's data or a stored
   * log's data may have 64 KiB even if this limit is lower.
   *
   * @defaultValue 64 KiB
   */
  readonly messageBytesMax?: number
  /**
   * The most bytes of signaling messages that may be queued for one connection. Beyond that, it is
   * closed.
   *
   * @defaultValue 4 MiB
   */
  readonly unsentBytesMax?: number
  /**
   * The most bytes per second that one end of a relayed link may send. The server relays encrypted
   * links between members that cannot connect directly. 0 turns relaying off.
   *
   * @defaultValue 4 MiB
   */
  readonly linkBytesPerSecond?: number
  /**
   * The most bytes per second that one page may write to a stored log or read from it.
   *
   * A connection to a log is also closed if 4 MiB of its replies are unread.
   *
   * @defaultValue 4 MiB
   */
  readonly logBytesPerSecond?: number
  /**
   * The most topics that one connection may subscribe to.
   *
   * @defaultValue 64
   */
  readonly topicsPerConnection?: number
  /**
   * The most topics that have a subscriber at the same time. A page uses about six.
   *
   * @defaultValue 100000
   */
  readonly openTopicsMax?: number
  /**
   * The most subscribers of one topic.
   *
   * @defaultValue 10000
   */
  readonly subscribersPerTopic?: number
  /**
   * The most bytes that all stored logs may use together.
   *
   * Unlike `keepBytesPerEnsemble`, it allows no excess for snapshots or votes.
   *
   * @defaultValue 10 GiB
   */
  readonly keepBytes?: number
  /**
   * The most bytes that one ensemble's log may use. While a new snapshot is uploaded, it may use
   * twice as much. If the server is a voter of the ensemble, the log may also exceed the limit by 8
   * MiB, for the writes that move the server's vote back to the devices.
   *
   * @defaultValue 256 MiB
   */
  readonly keepBytesPerEnsemble?: number
  /**
   * Deletes an ensemble's log when no page has used it for this many days. Days on which the server
   * did not run do not count. If this server had the ensemble's vote, devices that return later can
   * write only after `recover`. 0 means never, with a warning.
   *
   * @defaultValue Logs are never deleted.
   */
  readonly keepDays?: number
  /**
   * How often in a minute one IP address may get TURN credentials, from `turnSecret` or from a
   * function in `ice`. A page asks when it connects, and then once an hour.
   *
   * @defaultValue 60
   */
  readonly turnCredentialsPerMinute?: number
}

export type LimitName = keyof SignalLimits
export type Limits = Required<SignalLimits>

export const MiB: number = 1024 * 1024

export const DEFAULT_LIMITS: Limits = {
  connectionsPerAddress: 1000,
  connectionsMax: 10_000,
  messagesPerSecond: 100,
  signalBytesPerSecond: MiB,
  messageBytesMax: 64 * 1024,
  unsentBytesMax: 4 * MiB,
  linkBytesPerSecond: 4 * MiB,
  logBytesPerSecond: 4 * MiB,
  topicsPerConnection: 64,
  openTopicsMax: 100_000,
  subscribersPerTopic: 10_000,
  keepBytes: 10 * 1024 * MiB,
  keepBytesPerEnsemble: 256 * MiB,
  keepDays: Number.POSITIVE_INFINITY,
  turnCredentialsPerMinute: 60,
}

export const LIMIT_NAMES = Object.keys(DEFAULT_LIMITS) as readonly LimitName[]

/** The flag of an option without its dashes: `keepBytes` becomes `keep-bytes`. */
export const flagOf = (option: string): string =>
  option === 'origins'
    ? 'origin'
    : option.replaceAll('.', '-').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)

/** The environment variable of an option or flag: `keepBytes` becomes `TABKEEPER_KEEP_BYTES`. */
export const variableOf = (option: string): string => `TABKEEPER_${flagOf(option).replaceAll('-', '_').toUpperCase()}`
