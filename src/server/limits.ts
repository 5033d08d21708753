/** The limits of a signaling server. Each has a flag and an environment variable of the same name. */
export interface SignalLimits {
  /** The most connections from one address; default 1000. */
  readonly connectionsPerAddress?: number
  /** The most connections in all; default 10 000. */
  readonly connectionsMax?: number
  /**
   * The most signaling messages a second from one connection; default 100. A burst of ten seconds'
   * worth is allowed; above it, the server closes the connection.
   */
  readonly messagesPerSecond?: number
  /** The same for the bytes of these messages; default 1 MiB. */
  readonly signalBytesPerSecond?: number
  /** The largest signaling message, in bytes; default 64 KiB. Links and logs may always use that. */
  readonly messageBytesMax?: number
  /** A connection is closed if more bytes of signals wait for it; default 4 MiB. */
  readonly unsentBytesMax?: number
  /**
   * The server also carries links between members that find no direct way to each other, encrypted.
   * This is what one end may send, in bytes a second; default 4 MiB. 0: the server carries none.
   */
  readonly linkBytesPerSecond?: number
  /** What one page may send to a log or read from it, in bytes a second; default 4 MiB. */
  readonly logBytesPerSecond?: number
  /** The most topics that one connection may subscribe to; default 64. */
  readonly topicsPerConnection?: number
  /** The most topics that have a subscriber at one time; default 100 000. A page uses about six. */
  readonly openTopicsMax?: number
  /** The most subscribers of one topic; default 10 000. */
  readonly subscribersPerTopic?: number
  /** The most that the server keeps in all, in bytes; default 10 GiB. */
  readonly keepBytes?: number
  /**
   * The most that the server keeps of one ensemble, in bytes; default 256 MiB. While a new snapshot
   * arrives, it may be twice that. A page may use 8 MiB more to take the vote back.
   */
  readonly keepBytesPerEnsemble?: number
  /**
   * Deletes what is kept of an ensemble when no page has visited it for so many days; days on which
   * this server did not run do not count. If the ensemble's vote was here, devices that come back
   * later can write only after `recover`. Default: nothing is ever deleted.
   */
  readonly keepDays?: number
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
}

export const LIMIT_NAMES = Object.keys(DEFAULT_LIMITS) as readonly LimitName[]

/** Fills in the defaults. Released programs may pass numbers as strings. */
export const withDefaults = <Name extends string>(
  given: { readonly [N in NoInfer<Name>]?: number },
  defaults: Readonly<Record<Name, number>>,
): Record<Name, number> =>
  Object.fromEntries(
    (Object.keys(defaults) as Name[]).map((name) => [name, Number(given[name] ?? defaults[name])]),
  ) as Record<Name, number>

/** The flag of an option without its dashes: `keepBytes` becomes `keep-bytes`. */
export const flagOf = (option: string): string =>
  option.replaceAll('.', '-').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)

/** The environment variable of an option or flag: `keepBytes` becomes `TABKEEPER_KEEP_BYTES`. */
export const variableOf = (option: string): string => `TABKEEPER_${flagOf(option).replaceAll('-', '_').toUpperCase()}`
