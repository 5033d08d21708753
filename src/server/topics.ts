import type { Limits } from './limits.ts'

type TopicLimit = 'topicsPerConnection' | 'subscribersPerTopic' | 'openTopicsMax'

/**
 * The publish/subscribe table of a signaling server: the subscribers (connections) of each topic. A
 * topic exists while it has a subscriber.
 */
export class Topics<S> {
  readonly #byTopic = new Map<string, Set<S>>()
  readonly #bySubscriber = new Map<S, Set<string>>()
  readonly #limits: Pick<Limits, TopicLimit>

  constructor(limits: Pick<Limits, TopicLimit>) {
    this.#limits = limits
  }

  get size(): number {
    return this.#byTopic.size
  }

  /**
   * Subscribes and returns null. If that would exceed a limit, returns the limit's name instead.
   */
  subscribe(subscriber: S, topic: string): TopicLimit | null {
    const own = this.#bySubscriber.get(subscriber) ?? new Set()
    if (own.has(topic)) return null
    const all = this.#byTopic.get(topic)
    if (own.size >= this.#limits.topicsPerConnection) return 'topicsPerConnection'
    if ((all?.size ?? 0) >= this.#limits.subscribersPerTopic) return 'subscribersPerTopic'
    if (all === undefined && this.#byTopic.size >= this.#limits.openTopicsMax) return 'openTopicsMax'
    own.add(topic)
    this.#bySubscriber.set(subscriber, own)
    if (all === undefined) this.#byTopic.set(topic, new Set([subscriber]))
    else all.add(subscriber)
    return null
  }

  unsubscribe(subscriber: S, topic: string): void {
    const own = this.#bySubscriber.get(subscriber)
    if (own?.delete(topic) !== true) return
    if (own.size === 0) this.#bySubscriber.delete(subscriber)
    const all = this.#byTopic.get(topic)
    all?.delete(subscriber)
    if (all?.size === 0) this.#byTopic.delete(topic)
  }

  leave(subscriber: S): void {
    for (const topic of this.of(subscriber)) this.unsubscribe(subscriber, topic)
  }

  of(subscriber: S): string[] {
    return [...(this.#bySubscriber.get(subscriber) ?? [])]
  }

  subscribers(topic: string): Iterable<S> {
    return this.#byTopic.get(topic) ?? []
  }
}
