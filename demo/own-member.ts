import { type Keeper, KeeperError, type KeeperEvents } from '../src/index.ts'
import { Calculator, DEVICE_THREADS } from './calculator.ts'
import { wait } from './dom.ts'
import type { GossipChannel } from './gossip.ts'
import { claimName } from './names.ts'
import { invited, isPhone, openKeeper } from './open-keeper.ts'
import { relayTiles } from './relay.ts'
import { reportStatus } from './report-status.ts'
import type { Home, Status } from './status.ts'
import { help } from './work.ts'

export const GROUP = 'demo'

/** What this page has while its session lasts. */
export interface MemberSession {
  readonly keeper: Keeper
  readonly replica: number
  /** Members are named by letters. This is the letter's index: 0 is A. */
  readonly name: number
  readonly browser: string
  /** Aborts when the session ends. */
  readonly signal: AbortSignal
}

export interface OwnMemberListener {
  opened?(session: MemberSession): void
  /** Called for each status that this member reports to the others. */
  inspected?(status: Status): void
  state?(state: KeeperEvents['state']): void
  notice?(notice: KeeperEvents['notice']): void
  /**
   * The session has ended, or none could be opened; this page opens another one after `retryIn`
   * milliseconds.
   */
  lost?(retryIn: number): void
  /** This page cannot join the ensemble, and does not try again. */
  failed?(error: KeeperError): void
}

/** Errors after which another attempt would not help. */
const FINAL: readonly string[] = [
  'BadArguments',
  'EnsembleMismatch',
  'StorageFailed',
  'Unsupported',
  'UpdateNeeded',
  'WrongSecret',
]
/** Milliseconds after which a page whose session has ended joins again. */
const REJOIN_AFTER = 2500

/** One member: it joins the ensemble, joins again when its session was lost, and computes tiles. */
export class OwnMember {
  readonly #home: Home
  readonly #gossip: GossipChannel
  readonly #listener: OwnMemberListener
  #replicaWorker: Worker | null = null
  #session: MemberSession | null = null
  #calculator: Calculator | null = null

  constructor(home: Home, gossip: GossipChannel, listener: OwnMemberListener) {
    this.#home = home
    this.#gossip = gossip
    this.#listener = listener
  }

  get session(): MemberSession | null {
    return this.#session
  }

  /**
   * Joins the ensemble, and joins again whenever its session has ended, also after `kill`. Resolves
   * when an attempt has failed permanently; the listener gets the error.
   */
  async run(): Promise<void> {
    for (;;) {
      try {
        await this.#runSession()
      } catch (error) {
        if (!(error instanceof KeeperError)) throw error
        if (FINAL.includes(error.code)) {
          this.#listener.failed?.(error)
          return
        }
      }
      this.#session = null
      this.#listener.lost?.(REJOIN_AFTER)
      await wait(REJOIN_AFTER)
    }
  }

  /** Terminates the replica's worker and the computing threads, as a crash would. */
  kill(): void {
    this.#replicaWorker?.terminate()
    this.#calculator?.terminate()
  }

  /** Runs one session, from its beginning to its end. */
  async #runSession(): Promise<void> {
    const keeper = await openKeeper({
      worker: () => {
        this.#replicaWorker = new Worker(new URL('../workers/replica.ts', import.meta.url), { type: 'module' })
        return this.#replicaWorker
      },
      onNotice: (notice) => this.#listener.notice?.(notice),
    })
    const over = new AbortController()
    const calculator = new Calculator(invited && this.#home === 'page' ? DEVICE_THREADS : 1)
    this.#calculator = calculator
    try {
      const ended = new Promise<void>((resolve) => {
        keeper.addEventListener('state', ({ detail }) => {
          this.#listener.state?.(detail)
          if (detail.state === 'lost' || detail.state === 'closed') resolve()
        })
      })
      const { replica, browser } = await keeper.inspect()
      const name = await claimName(keeper, replica)
      const session: MemberSession = { keeper, replica, name, browser, signal: over.signal }
      const member = JSON.stringify({ replica, name, home: this.#home, browser, phone: isPhone })
      const painter = calculator.painter(name, { tab: name, device: browser }, (run, tile) =>
        this.#gossip.say({ kind: 'began', run, tile, name }),
      )
      // A member is listed only once it can paint.
      const registered = help(keeper, painter).then(() => keeper.membership(GROUP).join(member))
      this.#session = session
      reportStatus(session, this.#home, this.#gossip, (status) => this.#listener.inspected?.(status))
      relayTiles(session, this.#gossip)
      this.#listener.opened?.(session)
      await registered
      if (keeper.state !== 'lost' && keeper.state !== 'closed') await ended
      const outdated = keeper.notices.find(({ code }) => code === 'UpdateNeeded')
      if (outdated !== undefined) throw new KeeperError('UpdateNeeded', outdated.message)
    } finally {
      over.abort()
      calculator.terminate()
      await keeper.close()
    }
  }
}
