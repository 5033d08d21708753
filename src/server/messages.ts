/** The messages of a signaling client: those of the y-webrtc protocol, and those about founding. */
export type SignalMessage =
  | { readonly type: 'subscribe' | 'unsubscribe'; readonly topics: readonly string[] }
  /** The server sends the message to the topic's other subscribers, unchanged. */
  | { readonly type: 'publish'; readonly topic: string }
  /** `links`: the answer says whether this server passes links on. */
  | { readonly type: 'ping'; readonly links: boolean }
  /** The connection becomes one end of the link with this id. */
  | { readonly type: 'link'; readonly id: string }
  /**
   * The connection reads and writes what is kept of this ensemble; null: the topic's newest. The
   * log of a retired topic can only be read, with the `next` that has retired it.
   */
  | { readonly type: 'keep'; readonly topic: string; readonly ensemble: string | null; readonly next?: string }
  /** Ends a topic, because its secret has changed. `next`: the id of the log that follows it. */
  | { readonly type: 'retire'; readonly topic: string; readonly next: string }
  /**
   * Asks whether the sender may found the ensemble of this topic. `claim` identifies the attempt.
   */
  | { readonly type: 'found'; readonly topic: string; readonly claim: string }
  /**
   * Reports that the ensemble's log is on disk. `claim`: the attempt that was granted, or null if a
   * member reports an existing ensemble.
   */
  | { readonly type: 'founded'; readonly topic: string; readonly ensemble: string; readonly claim: string | null }
  /** A message of a later protocol version, which is ignored. */
  | { readonly type: 'other' }

export const TOPIC_LENGTH_MAX = 256
const CLAIM = /^[0-9a-f]{8,64}$/
/** The topic of an ensemble that has a secret, and the mark of an ensemble. */
const KEY = /^[0-9a-f]{32}$/

/** Null if the text is not a message of this protocol. */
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
