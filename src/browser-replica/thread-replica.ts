import { expose } from 'comlink'
import { swallow } from '../base/debug.ts'
import { directPorts } from '../client/direct-ports.ts'
import { answering } from '../replica/service/reply.ts'
import { Service } from '../replica/service/service.ts'
import type { Started, StartOptions } from '../replica/service/service-api.ts'
import { browserParts, SHARED_CHANNEL } from './browser-parts.ts'
import { yieldToPages } from './yield-to-pages.ts'

/** A Service whose thread also runs the application, and outlives the replica. */
class ThreadService extends Service {
  #starting: Promise<Started | null> = Promise.resolve(null)

  /** As on a phone, the replica gets a vote last, and offers its log in case it falls silent. */
  override start(options: StartOptions): Promise<Started> {
    const starting = super.start({ ...options, phone: true, sharesThread: true })
    this.#starting = starting.catch(swallow(null))
    return starting
  }

  async runs(ensemble: unknown): Promise<boolean> {
    return (await this.#starting)?.ensemble === ensemble
  }

  override async abandon(): Promise<void> {
    await this.#starting
    await super.abandon()
  }
}

/**
 * Runs a replica in this thread, and returns the port that takes the place of its Web Worker.
 * `terminate` ends the replica without a goodbye, and then releases its log and its locks.
 * `onShared` is called if a page starts to share the replica's ensemble with other devices.
 */
export function replicaInThread(onShared: () => void): MessagePort & { terminate(): void } {
  const { port1: outer, port2: inner } = new MessageChannel()
  const ended = new AbortController()
  // This listens before the log is claimed, and the claim refuses what was shared earlier.
  const pages = new BroadcastChannel(SHARED_CHANNEL)
  pages.onmessage = async ({ data }) => {
    if (await service.runs(data)) onShared()
  }
  const terminate = (): void => {
    if (ended.signal.aborted) return
    ended.abort()
    outer.close()
    pages.close()
    service.abandon().catch(swallow())
  }
  const service = new ThreadService({
    ...browserParts({
      // No other thread could answer the probes of an offer.
      tellPage: (message) => 'offer' in message || inner.postMessage(message),
      directPort: directPorts(inner),
      signal: ended.signal,
    }),
    attend: yieldToPages,
    exit: terminate,
  })
  expose(answering(service), inner)
  outer.start()
  return Object.assign(outer, { terminate })
}
