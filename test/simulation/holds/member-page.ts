import type { Client } from '../../../src/client/client.ts'
import type { Clock } from '../../../src/client/clock.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import type { SessionHost } from '../../../src/client/hold-deadline.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import type { RecipeContext } from '../../../src/client/retrying/context.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { Replica } from '../../../src/replica/replica.ts'
import type { Node } from '../node.ts'

/** The main thread of a page whose worker runs `node`. It can block while the worker continues. */
export class MemberPage implements RecipeContext {
  readonly node: Node
  readonly clock: Clock
  readonly random: RecipeContext['random']
  readonly sessions: Sessions
  readonly #timers = { boot: 0, frozen: false, backlog: [] as (() => void)[] }
  readonly #messages = { boot: 0, frozen: false, backlog: [] as (() => void)[] }

  constructor(node: Node, sessionTimeout: number) {
    const { world } = node.options
    const replica = node.replica as Replica
    const random = world.random('pages')
    const toPage = (act: () => void): void => world.after(0, this.#messages, act)
    this.node = node
    this.random = (into) => into.set(random.bytes(into.length))
    this.clock = {
      now: () => world.now,
      after: (ms, then) => {
        let isSet = true
        world.after(ms, this.#timers, () => isSet && then())
        return () => {
          isSet = false
        }
      },
    }
    const host: SessionHost = {
      deadline: null,
      keepSession: (...kept) => world.after(0, node, () => replica.pageSession.keep(...kept)),
      isSessionAlive: async () => !node.frozen && replica.pageSession.isAlive,
    }
    replica.pageSession.onconfirmed = (age) => {
      const sentAt = world.now
      toPage(() => host.deadline?.confirmed(age === null ? null : age + world.now - sentAt))
    }
    const connect = async (): Promise<FramePipe> => {
      for (;;) {
        await sleep(this.clock, 50)
        const [here, there] = memoryPipe()
        if (!replica.clientConnected(there, { from: 'page', address: '' })) continue
        const pipe: FramePipe = {
          onframe: null,
          onclose: null,
          send: (frame) => here.send(frame),
          close: () => here.close(),
        }
        here.onframe = (frame) => toPage(() => pipe.onframe?.(frame))
        here.onclose = (reason) => toPage(() => pipe.onclose?.(reason))
        return pipe
      }
    }
    this.sessions = new Sessions(connect, {
      clock: this.clock,
      random: () => random.real(),
      keptByHost: true,
      detectsStops: true,
      sessionTimeout,
      host,
    })
  }

  get client(): Client {
    return this.sessions.client
  }

  block(): void {
    this.#timers.frozen = true
    this.#messages.frozen = true
  }

  /** Overdue timers fire before the waiting messages are read, which is the harder order. */
  unblock(): void {
    for (const queue of [this.#timers, this.#messages]) {
      queue.frozen = false
      for (const act of queue.backlog.splice(0)) this.node.options.world.after(0, queue, act)
    }
  }
}
