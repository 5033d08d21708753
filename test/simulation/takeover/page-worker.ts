import { SESSION_GOODBYE_WAIT_MS } from '../../../src/base/closing-timeouts.ts'
import { swallow } from '../../../src/base/debug.ts'
import { hasCode, KeeperError } from '../../../src/base/errors.ts'
import { type SessionId, sessionFromHex, sessionToHex } from '../../../src/base/ids.ts'
import { sessionLock } from '../../../src/base/liveness-locks.ts'
import { extendUptime, PROBE_MS, type Uptime } from '../../../src/base/uptime.ts'
import { portPipe } from '../../../src/client/port-pipe.ts'
import type { Replica } from '../../../src/replica/replica.ts'
import { DeadSessionCloser } from '../../../src/replica/service/dead-session-closer.ts'
import { errorData } from '../../../src/replica/service/reply.ts'
import type { ReplicaService, Started, StartOptions, WorkerEvent } from '../../../src/replica/service/service-api.ts'
import { abandonedSessions, hasSibling } from '../../../src/replica/service/sibling-watcher.ts'
import { wakesPage } from '../../../src/replica/ticker.ts'
import type { Server } from '../../../src/sessions/server.ts'
import { waitForLock } from '../../../src/storage/locks.ts'
import type { Node } from '../node.ts'
import { mailbox, type PageWindow, type Port, WALL_START } from './page-window.ts'
import { ENSEMBLE, type Scene, type Tab } from './scene.ts'
import type { TabWorker } from './worker.ts'

const TICK_MS = 250
const REPEAT_MS = 1000

/** The worker that answers the probes of each session, by the session's id. */
export type Answerers = Map<string, TabWorker>

/**
 * The `Worker` of a simulated page. It connects the page's calls to a `TabWorker`, as the product's
 * `Service` does with the parts that need a browser.
 */
export class PageWorker extends EventTarget {
  /** What the page's proxy calls. */
  readonly service: object
  /** What the latest tick has told the page. */
  hasSibling = false
  readonly #scene: Scene
  readonly #tab: Tab
  readonly #page: PageWindow
  readonly #answerers: Answerers
  #worker: TabWorker | null = null
  #toWorker: (act: () => void) => void = (act) => act()
  #running!: { readonly node: Node; readonly replica: Replica; readonly deadSessions: DeadSessionCloser }
  #uptime: Uptime | null = null

  constructor(scene: Scene, tab: Tab, page: PageWindow, answerers: Answerers) {
    super()
    this.#scene = scene
    this.#tab = tab
    this.#page = page
    this.#answerers = answerers
    const calls = Object.entries(this.#methods).map(([name, method]) => [
      name,
      (...args: unknown[]) => this.#call(() => (method as (...args: unknown[]) => unknown)(...args)),
    ])
    this.service = Object.fromEntries(calls)
  }

  terminate(): void {
    if (this.#worker !== null && this.#tab.worker === this.#worker) this.#scene.close(this.#tab)
  }

  get #now(): number {
    return WALL_START + this.#scene.world.now
  }

  #call(method: () => unknown): Promise<unknown> {
    return new Promise((resolve) => {
      const reply = (answer: object): void => this.#page.post(() => resolve(answer))
      const run = async (): Promise<void> => {
        try {
          reply({ ok: true, value: await method() })
        } catch (error) {
          if (hasCode(error, 'ConnectionLoss')) reply({ ok: false, error: errorData(error) })
          else this.#scene.breaks(error)
        }
      }
      this.#toWorker(() => void run())
    })
  }

  #post(event: WorkerEvent): void {
    this.#page.post(() => {
      if (event.kind === 'tick') this.hasSibling = event.hasSibling === true
      this.dispatchEvent(Object.assign(new Event('message'), { data: { event } }))
    })
  }

  readonly #methods = {
    hello: () => undefined,
    start: (options) => this.#start(options),
    close: () => this.#running.replica.close(),
    connectClient: (port) => {
      const end = Object.assign(port as unknown as Port, { deliver: this.#toWorker })
      if (!this.#running.replica.clientConnected(portPipe(end), { from: 'page', address: '' }))
        throw new KeeperError('ConnectionLoss', 'This replica cannot handle requests at the moment.')
    },
    answerOffline: (packets) => packets.map((packet) => this.#running.replica.answerOffline(packet)),
    stir: () => this.#running.replica.stir(),
    pageHidden: (hidden) => this.#running.node.hide(hidden),
    holdsSession: (session) => this.#worker?.siblings?.ignore(sessionLock(ENSEMBLE, session)),
    keepSession: (session, hasHolds, confirmedAt) => {
      const age = confirmedAt === undefined ? undefined : Math.max(0, this.#now - confirmedAt)
      this.#running.replica.pageSession.keep(session, hasHolds, age)
    },
    isSessionAlive: () => this.#running.replica.pageSession.isAlive,
    sessionEnded: (session) => this.#running.deadSessions.add(sessionFromHex(session) as SessionId, 'said goodbye'),
    answerProbes: (session) => void this.#answerers.set(session, this.#worker as TabWorker),
    isSilent: (session) => this.#isSilent(session),
    leave: (session) => {
      this.#worker?.siblings?.stop()
      if (session !== null) this.#running.deadSessions.add(sessionFromHex(session) as SessionId, 'said goodbye')
      this.#running.replica.leave()
    },
  } satisfies { [Name in keyof ReplicaService]?: (...args: Parameters<ReplicaService[Name]>) => unknown }

  async #isSilent(session: string): Promise<boolean> {
    const { world, workers } = this.#scene
    const began = this.#now
    this.#running.replica.stir()
    for (let waited = 0; waited < PROBE_MS; waited += TICK_MS) {
      const other = this.#answerers.get(session)
      if (other !== undefined && workers.includes(other) && !other.frozen) return false
      await new Promise<void>((resolve) => world.after(TICK_MS, this.#worker, resolve))
    }
    return extendUptime(this.#uptime, this.#now).since <= began
  }

  async #start({ formerSessions = [], mayBeStopped }: StartOptions): Promise<Started> {
    const scene = this.#scene
    const node = await new Promise<Node>((started) => {
      this.#worker = scene.open(this.#tab, {
        started: (running) => {
          this.#run(running)
          this.#running.replica.pageSession.mayBeStopped = mayBeStopped === true
          started(running)
        },
        changed: (state) => {
          this.#running?.deadSessions.serving(state.serving)
          this.#post({ kind: 'changed', state })
        },
        sessionFreed: (session) =>
          scene.world.after(SESSION_GOODBYE_WAIT_MS, this.#worker, () => {
            this.#running.deadSessions.add(session, 'crashed')
            this.#post({ kind: 'sessionFreed', lock: sessionLock(ENSEMBLE, sessionToHex(session)) })
          }),
        ended: () => {
          this.#running.replica.pageSession.ended()
          this.#post({ kind: 'otherLogNeeded' })
        },
      })
      this.#toWorker = mailbox(scene.world, this.#worker)
    })
    const { id, locks } = this.#worker as TabWorker
    const lock = `alive ${id}`
    await waitForLock(locks, lock, undefined).catch(swallow())
    const former = await abandonedSessions(locks, ENSEMBLE, formerSessions)
    for (const { session, left } of former) this.#running.deadSessions.add(session, left ? 'said goodbye' : 'crashed')
    return {
      ensemble: ENSEMBLE,
      replica: node.id,
      incarnation: node.about.incarnation,
      browser: this.#tab.device.browser,
      lock,
      founded: false,
      empty: false,
      wasNeverWritten: false,
      forkedFrom: null,
      endedSessions: former.map((one) => one.lock),
    }
  }

  #run(node: Node): void {
    const replica = node.replica as Replica
    const server = node.server as Server
    const deadSessions = new DeadSessionCloser(replica, (session) => server.saidGoodbye(session))
    this.#running = { node, replica, deadSessions }
    replica.pageSession.onconfirmed = (age) =>
      this.#post({ kind: 'confirmed', at: age === null ? null : this.#now - age })
    const platform = node.platform()
    let ticks = 0
    platform.every(TICK_MS, () => {
      this.#uptime = extendUptime(this.#uptime, this.#now)
      if (wakesPage(replica.peer, ++ticks))
        this.#post({
          kind: 'tick',
          hasSibling: hasSibling(replica, node.options.browser),
          uptime: this.#uptime,
          lull: node.lull,
        })
    })
    platform.every(REPEAT_MS, () => deadSessions.repeat())
  }
}
