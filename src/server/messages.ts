/**
 * The JSON messages that a page sends to a signaling server: those of the y-webrtc protocol, and
 * Tabkeeper's own for relayed links, stored logs and creating an ensemble. A topic is the
 * publish/subscribe channel that the pages of one ensemble share. `ensemble` is a fingerprint (a
 * hash) of the ensemble's id, and a log's id is `topic/ensemble`.
 */
export type SignalMessage =
  | { readonly type: 'subscribe' | 'unsubscribe'; readonly topics: readonly string[] }
  /** The server sends the message to the topic's other subscribers, unchanged. */
  | { readonly type: 'publish'; readonly topic: string }
  /** With `links`, the reply lists the server's features, such as whether it relays links. */
  | { readonly type: 'ping'; readonly links: boolean }
  /** Asks for the STUN and TURN servers that the page should use. */
  | { readonly type: 'ice' }
  /** Turns the connection into one end of the relayed link with this id. */
  | { readonly type: 'link'; readonly id: string }
  /**
   * Dedicates the connection to reading and writing the log that the server stores for this
   * ensemble. If `ensemble` is null, it is the topic's most recently written log. The log of a
   * retired topic is read-only, and opening it requires the same `next` as in the `retire` message.
   */
  | { readonly type: 'keep'; readonly topic: string; readonly ensemble: string | null; readonly next?: string }
  /**
   * Retires (closes) a topic because the ensemble's secret has changed. `next` is the id of the log
   * that continues the ensemble under the new secret.
   */
  | { readonly type: 'retire'; readonly topic: string; readonly next: string }
  /**
   * Asks whether the sender may create the ensemble of this topic. `claim` identifies the attempt.
   */
  | { readonly type: 'found'; readonly topic: string; readonly claim: string }
  /**
   * Reports that the ensemble exists, with its log on disk. If the sender has just created it,
   * `claim` is that of its granted `found` request. `claim` is null if a member reports an ensemble
   * that already existed.
   */
  | { readonly type: 'founded'; readonly topic: string; readonly ensemble: string; readonly claim: string | null }
  /** A message of a later protocol version, which is ignored. */
  | { readonly type: 'other' }

export const TOPIC_LENGTH_MAX = 256
const CLAIM = /^[0-9a-f]{8,64}$/
/** The format of an ensemble's fingerprint, and of the topic of an ensemble that has a secret. */
const KEY = /^[0-9a-f]{32}$/

/** Parses and validates a message. Returns null if the text is not a message of this protocol. */
export function parseSignalMessage(text: string): SignalMessage | null {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return null
  }
  if (!isRecord(value)) return null
  const { type, topic, topics, claim = null, ensemble, links, id, next } = value
  switch (type) {
    case 'subscribe':
    case 'unsubscribe':
      return Array.isArray(topics) && topics.every(isTopic) ? { type, topics } : null
    case 'publish':
      return isTopic(topic) ? { type, topic } : null
    case 'ping':
      return { type, links: links === true }
    case 'ice':
      return { type }
    case 'link':
      return isClaim(id) ? { type, id } : null
    case 'keep':
      if (!isKey(topic) || !(ensemble === null || isKey(ensemble))) return null
      return { type, topic, ensemble, ...(isLogId(next) && { next }) }
    case 'retire':
      return isKey(topic) && isLogId(next) && !next.startsWith(topic) ? { type, topic, next } : null
    case 'found':
      return isTopic(topic) && isClaim(claim) ? { type, topic, claim } : null
    case 'founded':
      if (!isTopic(topic) || !isClaim(ensemble)) return null
      return claim === null || isClaim(claim) ? { type, topic, ensemble, claim } : null
    default:
      return typeof type === 'string' ? { type: 'other' } : null
  }
}

type Field = 'type' | 'topic' | 'topics' | 'claim' | 'ensemble' | 'links' | 'id' | 'next'

const isRecord = (value: unknown): value is { readonly [field in Field]?: unknown } =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const isTopic = (value: unknown): value is string =>
  typeof value === 'string' && value.length > 0 && value.length <= TOPIC_LENGTH_MAX

const isClaim = (value: unknown): value is string => typeof value === 'string' && CLAIM.test(value)

export const isKey = (value: unknown): value is string => typeof value === 'string' && KEY.test(value)

const isLogId = (value: unknown): value is string =>
  typeof value === 'string' && /^[0-9a-f]{32}\/[0-9a-f]{32}$/.test(value)
