// Starts the demo again with a new ensemble if the old one has no quorum. Its pages vote, so a
// private window can take the only vote with it. The demo has no data that is worth waiting for.
import { Keeper } from '../src/index.ts'
import type { GossipChannel } from './gossip.ts'
import { dropOwnEnsemble, invited, ownEnsembleName } from './open-keeper.ts'

/**
 * Milliseconds between the report that there is no quorum and the restart. An invited page waits
 * longer, because it first has to reach another device.
 */
const PATIENCE = invited ? 30_000 : 8000
/** The keys in sessionStorage: this tab's restarts since its last session, and the last reason. */
const RESTARTS = 'tabkeeper-demo-restarts'
const REASON = 'tabkeeper-demo-reason'

const restarts = (): number => Number(sessionStorage.getItem(RESTARTS))

function reload(): void {
  sessionStorage.setItem(RESTARTS, String(restarts() + 1))
  sessionStorage.setItem(
    REASON,
    invited
      ? 'The device that invited you could not be reached, so this is a demo of your own. Open its link to try again.'
      : 'The members that had the votes were gone, so the demo has started again.',
  )
  // This address has no invitation.
  location.assign(location.pathname + location.search)
}

/** Call it when the page has a session. Returns why that took a restart, or null if it took none. */
export function takeRestartReason(): string | null {
  const reason = sessionStorage.getItem(REASON)
  for (const key of [RESTARTS, REASON]) sessionStorage.removeItem(key)
  return reason
}

export class Restart {
  readonly #gossip: GossipChannel
  #timer: ReturnType<typeof setTimeout> | undefined
  #isUnderWay = false

  constructor(gossip: GossipChannel) {
    this.#gossip = gossip
    if (invited) return
    gossip.listen((message) => {
      if (message.kind === 'restarting') this.#isUnderWay = true
      if (message.kind === 'restarted') reload()
      if (message.kind !== 'status' || this.#timer === undefined) return
      if (message.status.leader === null || message.status.ensemble !== ownEnsembleName()) return
      // Another tab has a leader, so this one is only slow.
      this.cancel()
      this.schedule()
    })
  }

  /** True while a tab deletes the ensemble, which fails every attempt to open it. */
  get isUnderWay(): boolean {
    return this.#isUnderWay
  }

  /** Restarts unless `cancel` is called in time. The wait doubles, in case the device is slow. */
  schedule(): void {
    this.#timer ??= setTimeout(() => void this.#restart(), PATIENCE * 2 ** restarts())
  }

  cancel(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  async #restart(): Promise<void> {
    if (invited) return reload()
    this.#gossip.say({ kind: 'restarting' })
    const ensemble = ownEnsembleName()
    // Data that cannot be deleted must not prevent the restart.
    if (ensemble !== null) await Keeper.forget({ ensemble, force: true }).catch(console.warn)
    // Another tab may have restarted first.
    if (ownEnsembleName() === ensemble) dropOwnEnsemble()
    this.#gossip.say({ kind: 'restarted' })
  }
}
