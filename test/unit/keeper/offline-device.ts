import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { followLocalChanges } from '../../../src/client/local-changes.ts'
import type { AskOffline } from '../../../src/client/offline-reads.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import type { Keeper } from '../../../src/index.ts'
import { Server } from '../../../src/sessions/server.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import type { Standalone } from '../../fixtures/standalone.ts'
import type { Tab } from '../recipes/tabs.ts'
import { keeperOf } from './keeper-of.ts'

export const SESSION_TIMEOUT = 6000

/** A device whose pages have `offline: true`. While it is offline, its replica's tree stands still. */
export class OfflineDevice {
  readonly #server: Standalone
  readonly #tab: Tab
  readonly #pipes: FramePipe[] = []
  #stored: Server | null = null

  /** `tab` supplies the clock and the random numbers. */
  constructor(server: Standalone, tab: Tab) {
    this.#server = server
    this.#tab = tab
  }

  get isOnline(): boolean {
    return this.#stored === null
  }

  /** `from` has the tree that the device has stored. */
  disconnect(from: Server = this.#server.server): void {
    if (!this.isOnline) return
    this.#stored = new Server()
    this.#stored.restore(from.applied, [...from.snapshot()])
    for (const pipe of this.#pipes.splice(0)) pipe.close()
  }

  reconnect(): void {
    this.#stored = null
  }

  /** Loads a page. Its keeper has no session yet. */
  open(): Keeper {
    const connect = async (): Promise<FramePipe> => {
      if (!this.isOnline) throw new Error('offline')
      const pipe = await this.#server.connect()
      this.#pipes.push(pipe)
      return pipe
    }
    const askOffline: AskOffline = async (packets) =>
      packets.map((one) => (this.#stored ?? this.#server.server).answerOffline(one))
    const sessions = new Sessions(connect, {
      clock: this.#tab.clock,
      random: () => 0.25,
      sessionTimeout: SESSION_TIMEOUT,
      askOffline,
      watchesOffline: true,
      detectsStops: true,
    })
    followLocalChanges(sessions, askOffline, this.#tab.clock)
    const context = {
      ...this.#tab,
      sessions,
      readsOffline: true,
      get client() {
        return sessions.client
      },
      renewed: (signal?: AbortSignal) => sessions.connected(signal && { signal }),
    }
    return Object.assign(keeperOf(context), { queue: (name: string) => new TaskQueue(context, name) })
  }
}
