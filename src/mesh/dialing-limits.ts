// When and how often a member announces itself and dials (connects to) others; see dialing.ts. A
// link is a connection between two members. An observer is a member without a vote.

/** All times are in milliseconds. */
export const DIALING = {
  /** How often a member announces itself. */
  announceEvery: 10_000,
  /**
   * If more members than this are known, an observer that has a leader announces itself less often.
   * Its interval grows by the square of (known members / `knownEnough`), which cuts announcements
   * fiftyfold with a thousand members. Observers never stop announcing, because members use the
   * number of known members to decide which links to open.
   */
  knownEnough: 16,
  /**
   * The timeout of a connection attempt. Hidden pages take one negotiation step per second, so this
   * must be well above ten seconds.
   */
  connectWithin: 20_000,
  /**
   * A WebRTC offer that is unanswered for this long is sent again, if there is a sign that it was
   * lost.
   */
  answerWithin: 2000,
  /** Replaces `answerWithin` for a silent link's replacement, because a session is at stake. */
  redialWithin: 500,
  /**
   * The backoff after the first failure. It doubles with each further one, up to `backoffMax`.
   * Jitter shortens it by up to half.
   */
  backoffMin: 200,
  backoffMax: 15_000,
  /**
   * The backoff is reset after a link that stayed open this long. An observer also waits this long
   * before it closes a link that it does not need.
   */
  steady: 10_000,
  /** A member without a link is forgotten when it has sent no signal for this time. */
  forgetAfter: 60_000,
  /**
   * A member can ask another one to dial it. Such a request is valid for this long, and is then
   * repeated.
   */
  askEvery: 2000,
  /** The minimum interval between announcements of an observer that finds no member to follow. */
  seekEvery: 1000,
  /**
   * The minimum interval at which an observer answers the announcements of a member to which it
   * needs no link.
   */
  answerEvery: 60_000,
  /** The maximum number of known members, and also of members remembered as gone. */
  peersMax: 256,
  /**
   * At this number of connections, new ones are only made between voters. A browser supports a few
   * hundred.
   */
  linksMax: 64,
} as const
