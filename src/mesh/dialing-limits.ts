// When and how often a member announces itself and dials others (see dialing.ts).

/** Times are milliseconds. */
export const DIALING = {
  /** How often a member announces itself. */
  announceEvery: 10_000,
  /**
   * An observer that is served announces itself less often if more members than this are known, by
   * the square of the ratio. So with a thousand members there are fifty times fewer announcements.
   * Some observers always stay known: members choose their links by how many there are.
   */
  knownEnough: 16,
  /**
   * How long a connection may take. Hidden pages take one step of the negotiation a second, so this
   * must be well above ten seconds.
   */
  connectWithin: 20_000,
  /** An offer without an answer for this long is sent again if there is a sign that it was lost. */
  answerWithin: 2000,
  /**
   * The pause after the first failure. It doubles with each further one, up to `backoffMax`. Up to
   * half of it is taken off at random.
   */
  backoffMin: 200,
  backoffMax: 15_000,
  /**
   * After a link that was open for at least this time, the pauses begin anew. An observer closes a
   * link that it does not need only after this time.
   */
  steady: 10_000,
  /** A member without a link is forgotten when it has sent no signal for this time. */
  forgetAfter: 60_000,
  /** How long a request to dial is valid. It is repeated after that. */
  askEvery: 2000,
  /** How often an observer that finds no place announces itself at most. */
  seekEvery: 1000,
  /** How often an observer answers announcements of a member that it does not need. */
  answerEvery: 60_000,
  /** How many members are known at once; and how many are remembered as gone. */
  peersMax: 256,
  /**
   * From this number of connections on, only those between voters are made. A browser has room for
   * some hundreds.
   */
  linksMax: 64,
} as const
