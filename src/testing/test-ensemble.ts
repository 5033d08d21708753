import { KeeperError } from '../base/errors.ts'
import type { ReplicaId } from '../base/ids.ts'
import { Sessions } from '../client/sessions.ts'
import { Keeper } from '../index.ts'
import type { KeeperParts } from '../keeper/open-keeper.ts'
import { pageLifecycle } from '../keeper/page/lifecycle.ts'
import type { Random } from '../recipes/context.ts'
import { ChannelRelay } from '../replica/channels/relay.ts'
import { LeadersDispatcher } from '../tasks/dispatcher/leaders-dispatcher.ts'
import type { QueueContext } from '../tasks/queue-context.ts'
import { MemoryFiles } from './memory-files.ts'
import { MemoryPage } from './memory-page.ts'
import { MemoryServer } from './memory-server.ts'
import { TestClock } from './test-clock.ts'

const random: Random = (into) => crypto.getRandomValues(into)
const wallTime = (): number => Date.now()

/** What the keepers of an ensemble share. */
class Shared {
  readonly clock = new TestClock()
  readonly server = new MemoryServer(this.clock.background)
  readonly files = new MemoryFiles()
  /** It has no timer: that would keep a test from running all timers. */
  readonly relay = new ChannelRelay(1 as ReplicaId, 1, { now: () => this.clock.now(), every: null }, null)
  readonly #dispatcher = new LeadersDispatcher({ clock: this.clock.background, random, wallTime })

  constructor() {
    this.#dispatcher.start(this.server)
  }

  close(): void {
    this.#dispatcher.stop()
    this.server.close()
  }
}

/**
 * An ensemble in memory, for the tests of an application. Each keeper that it opens stands for a
 * tab: all of them share one tree, with its recipes and its task queues. There is no worker, no
 * network and no storage, so it also works in Node, jsdom and happy-dom.
 *
 * Calls need no timers. What takes time, such as the pause before a task is tried again, follows
 * the fake timers of the test runner while they are in force.
 */
export class TestEnsemble {
  readonly #pages = new Map<Keeper, { readonly page: MemoryPage; readonly sessions: Sessions }>()
  #shared: Shared | null = null
  #opened = 0

  /** Opens a keeper, as `Keeper.open` does in another tab. */
  async open(): Promise<Keeper> {
    this.#shared ??= new Shared()
    const { clock, files } = this.#shared
    const about = { name: 'test', id: String(++this.#opened) }
    const page = new MemoryPage(about, this.#shared, () => this.#pages.delete(keeper))
    const sessions = new Sessions(page.connect, { clock, random: () => Math.random(), keptByHost: true })
    const context: QueueContext = {
      get client() {
        return sessions.client
      },
      renewed: (signal) => sessions.connected(signal === undefined ? {} : { signal }),
      clock,
      random,
      wallTime,
      files,
      ...('document' in globalThis && 'addEventListener' in globalThis ? { page: pageLifecycle() } : {}),
    }
    // The constructor is private, because applications open a keeper with `Keeper.open`.
    const keeper: Keeper = Reflect.construct(Keeper, [
      { options: { ensemble: 'test' }, backend: page, sessions, context, notices: [] } as unknown as KeeperParts,
    ])
    this.#pages.set(keeper, { page, sessions })
    // Queues, channels and leases load this code on first use. Here it is loaded before, because a
    // test with fake timers may not wait for modules.
    // The chunks load in turn, because Jest fails at concurrent imports that share a module.
    const load = async (): Promise<void> => {
      await import('../tasks/queue/queue-chunk.ts')
      await import('../keeper/channels/channels-chunk.ts')
      await import('../recipes/lease.ts')
    }
    await Promise.all([sessions.connected(), load()])
    return keeper
  }

  /**
   * Ends a keeper as the crash of its tab does. The others see that its ephemeral nodes, locks and
   * memberships are gone, and its tasks run again. Its own calls reject with SessionExpired.
   * Resolves when the others can see it. Rejects with BadArguments for a keeper that is not open in
   * this ensemble.
   */
  async crash(keeper: Keeper): Promise<void> {
    const found = this.#pages.get(keeper)
    if (found === undefined)
      throw new KeeperError('BadArguments', 'keeper must be an open one of this ensemble', { path: 'keeper' })
    this.#pages.delete(keeper)
    const { sessionId } = found.sessions.client
    found.page.cut('The test has ended this keeper as a crash does.')
    await this.#shared?.server.endSession(sessionId)
  }

  /**
   * Closes all its keepers, and forgets all data: call it after each test. The next `open` begins
   * anew.
   */
  async close(): Promise<void> {
    const shared = this.#shared
    this.#shared = null
    await Promise.all([...this.#pages.keys()].map((keeper) => keeper.close()))
    shared?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
