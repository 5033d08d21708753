import { toHex } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import type { EnsembleId } from '../../base/ids.ts'
import { TIMES } from '../../base/limits.ts'
import { wait } from '../../base/wait.ts'
import { findEnsemble, findOrCreate } from '../../member/find-ensemble.ts'
import { bootstrapMark, type SignalingSetup } from '../../member/signaling-setup.ts'
import type { Started, StartOptions } from '../../replica/service/service-api.ts'
import { withoutQuery } from '../../signaling/fresh-addresses.ts'
import type { WorkerHost } from '../../tab/worker-host.ts'
import type { KeeperEvents } from '../api.ts'
import type { CheckedOptions } from '../options.ts'

/** A started Web Worker, and the ids and state of the replica that it runs. */
export type Entered = readonly [WorkerHost, Started]
/** Starts the Web Worker that runs this page's replica. */
export type Start<E = Entered> = (options: Pick<StartOptions, 'create' | 'join' | 'fork' | 'move'>) => Promise<E>
/** What EnsembleFinder needs of a started replica, in a page or in Node. */
export type Candidate = readonly [
  { terminate(): void; readonly replica: { discard(): Promise<void> } },
  Pick<Started, 'ensemble' | 'founded' | 'wasNeverWritten'>,
]

// All times are in milliseconds.

/** The shortest time to search for members again after a failed attempt to create the ensemble. */
const RETRY_MIN = 250
const CONFIRM_EVERY = 1000
/**
 * How long the first search waits for members to answer, counted from when the page has connected
 * to the first signaling server. A short time is safe, because that server does not let the page
 * create an ensemble if it knows of an existing one.
 */
const ANSWER_WAIT = 800
/**
 * How long a page whose own ensemble is still empty searches for another ensemble of the same name.
 */
const GIVE_WAY_WAIT = 1500

/**
 * The text of the notice for each reason why a server denies creating the ensemble
 * (server/bootstrap.ts).
 */
const DENIED: ReadonlyMap<string, string> = new Map([
  [
    'young',
    'the signaling server has just started, and waits 30 s for members to report an existing ensemble (--data avoids this)',
  ],
  ['leased', 'another page is creating it'],
  ['founded', 'it exists, and its members are away'],
  ['full', 'the signaling server cannot remember another ensemble, because it is full or its store fails'],
])

/**
 * Appended to a notice only if no signaling server can have the ensemble's data. Unlike
 * `create: 'always'`, this remedy opens the same ensemble if it is repeated.
 */
const CREATE_ADVICE =
  ' To create it here, open it once with the same secret but without `signaling`. Or use an invitation.'

interface Status {
  readonly url: string
  readonly open: boolean
  readonly refused: string | null
}

/** Describes why the signaling server has given no answer. */
function silenceOf(server: Status | undefined): string {
  if (server === undefined) return 'the function `signaling` has returned no address yet'
  const name = `the server ${withoutQuery(server.url)}`
  if (server.open) return `${name} does not answer whether this page may create it`
  return server.refused ? `${name} refuses this page: ${server.refused}` : `${name} cannot be reached`
}

/**
 * Finds or creates ("founds") the ensemble of a page that may have members in other browsers.
 * Members find each other on a *topic* of the signaling servers, derived from the ensemble's name
 * and secret.
 *
 * Two pages must not create the same ensemble concurrently, so the first signaling server
 * arbitrates: it grants one page a lease, and that page confirms the new ensemble's id before the
 * lease expires. The server sees only a hash of that id, called its *mark*.
 */
export class EnsembleFinder<E extends Candidate> {
  readonly #setup: SignalingSetup
  readonly #options: CheckedOptions
  readonly #start: Start<E>
  readonly #notice: (notice: KeeperEvents['notice']) => void
  /** The random id of this page's attempt to create the ensemble. */
  readonly #claim = toHex(crypto.getRandomValues(new Uint8Array(16)))
  /** The reason in the last notice. */
  #reported = ''

  constructor(
    setup: SignalingSetup,
    options: CheckedOptions,
    start: Start<E>,
    notice: (notice: KeeperEvents['notice']) => void,
  ) {
    this.#setup = setup
    this.#options = options
    this.#start = start
    this.#notice = notice
  }

  /**
   * Starts a replica of the first of these that exists:
   *
   * 1. the ensemble that this browser has stored, unless it is empty and there is another one;
   * 2. the ensemble whose members answer, or whose log a signaling server stores;
   * 3. with `create: 'auto'`, a new ensemble, once the first signaling server grants it.
   *
   * It keeps trying until one of them exists. Rejects as `Keeper.open` does.
   */
  async enter(): Promise<E> {
    const here = await this.#startHere()
    if (here === null) return this.#joinOrFound()
    const [, { ensemble: own, wasNeverWritten }] = here
    const chosen = wasNeverWritten ? await this.#ownOrOther(here) : own
    if (chosen === own) return here
    await this.#discard(here)
    return chosen === null ? this.#joinOrFound() : this.#join(chosen)
  }

  /**
   * Starts the replica that this browser has stored, or resolves with null if there is none. If the
   * stored replica has a different secret than this page, the page looks for an ensemble with its
   * own secret and joins it. If it finds none, this rejects with WrongSecret.
   */
  async #startHere(): Promise<E | null> {
    try {
      return await this.#start({ create: 'never' })
    } catch (error) {
      const code = error instanceof KeeperError ? error.code : null
      if (code === 'NoNode') return null
      if (code !== 'WrongSecret') throw error
      // The secret may have been changed, or this browser's ensemble was created with a typo in it.
      const found = await findEnsemble(this.#setup, { ms: TIMES.foundWait, signal: this.#options.signal })
      const isMember = found !== null && found !== 'otherSecret'
      const ensemble = isMember ? found : await this.#setup.storedEnsemble?.().catch(swallow(null))
      if (!ensemble) throw error
      return this.#join(ensemble)
    }
  }

  #join(ensemble: EnsembleId): Promise<E> {
    return this.#start({ create: 'never', join: ensemble })
  }

  async #joinOrFound(): Promise<E> {
    // `enough` cuts the first search for members short. `findOrCreate` alternates between searching
    // and `#tryToFound`, and resolves with the id that members report, or with the started replica.
    const enough = this.#setup.servers?.firstOpen.then(() => wait(ANSWER_WAIT))
    const found = await findOrCreate(this.#setup, () => this.#tryToFound(), { signal: this.#options.signal, enough })
    return typeof found === 'string' ? this.#join(found) : found
  }

  /**
   * Called when no member answers. Joins the ensemble whose log a signaling server stores, if there
   * is one. Otherwise creates the ensemble if this page may. If it can do neither, it resolves with
   * the milliseconds to search for members before the next attempt.
   */
  async #tryToFound(): Promise<E | number> {
    const { servers, topic } = this.#setup
    // `kept` is the id of the ensemble whose log a signaling server stores. It is null or undefined
    // if there is none, and false if the server could not be read.
    const kept = await this.#setup.storedEnsemble?.().catch(swallow(false))
    if (kept) return this.#join(kept)
    // A new ensemble would hide the data that this server may have.
    if (kept === false)
      return this.#reportWaiting('the signaling server keeps data, and this page could not read it yet')
    if (this.#options.create === 'never') return this.#reportWaiting('`create` is "never"')
    if (servers === null) return this.#reportWaiting('no signaling server decides who may create it', CREATE_ADVICE)
    const answer = await servers.mayFound(topic, this.#claim)
    if (answer.kind === 'denied') {
      this.#reportWaiting(DENIED.get(answer.reason) ?? 'the signaling server lets no page create it now')
      return Math.max(RETRY_MIN, Math.min(answer.retryAfter, TIMES.foundWait))
    }
    // Suggest creating the ensemble only if the server is reachable and stores no logs (`keepers`
    // are the servers that do), so that it cannot have the data.
    const advice = servers.status[0]?.open === true && servers.keepers.length === 0 ? CREATE_ADVICE : ''
    if (answer.kind !== 'granted') return this.#reportWaiting(silenceOf(servers.status[0]), advice)
    const grantedUntil = performance.now() + answer.lease
    const entered = await this.#start({ create: 'auto' })
    // Another page of this browser may have created the ensemble first, in which case this page has
    // joined it.
    if (!entered[1].founded || (await this.#confirm(entered[1].ensemble, grantedUntil))) return entered
    await this.#discard(entered)
    return RETRY_MIN
  }

  /**
   * Chooses between the page's own, still empty ensemble and another one of the same name, and
   * resolves with the chosen id. The other ensemble is chosen if its members answer and no member
   * of the page's own does.
   *
   * Resolves with null if the signaling server knows another ensemble whose members are all
   * offline. That happens if this page was closed while creating its own, and another page has
   * created one since.
   */
  async #ownOrOther([host, { ensemble: own }]: E): Promise<EnsembleId | null> {
    const { servers, topic } = this.#setup
    const terms = { ms: GIVE_WAY_WAIT, signal: this.#options.signal, own }
    const found = await findEnsemble(this.#setup, terms).catch((error: unknown) => {
      // Otherwise the worker would keep running, and later calls of `open` would wait for its
      // locks.
      host.terminate()
      throw error
    })
    if (found !== null && found !== 'otherSecret') return found
    // Report the page's own ensemble to the server, without a lease. A refusal with `founded` means
    // that the server knows another ensemble.
    const answer = await servers?.confirm(topic, null, await bootstrapMark(topic, own))
    return answer?.kind === 'refused' && answer.founded ? null : own
  }

  async #discard([host]: E): Promise<void> {
    await host.replica.discard().catch(swallow())
    host.terminate()
  }

  /**
   * Confirms the new ensemble at the signaling server, retrying until the lease expires at `until`.
   * The page writes nothing before this succeeds, so no data is lost if another page's ensemble
   * wins.
   */
  async #confirm(ensemble: EnsembleId, until: number): Promise<boolean> {
    const { servers, topic } = this.#setup
    const mark = await bootstrapMark(topic, ensemble)
    while (performance.now() < until && this.#options.signal?.aborted !== true) {
      const answer = await servers?.confirm(topic, this.#claim, mark)
      if (answer?.kind === 'confirmed') return true
      if (answer?.kind === 'refused') return false
      await wait(CONFIRM_EVERY)
    }
    return false
  }

  /**
   * Reports why the page is waiting, unless the last notice had the same reason. Returns the
   * milliseconds to search for members before the next attempt.
   */
  #reportWaiting(why: string, advice = ''): number {
    if (this.#reported !== why) {
      this.#reported = why
      const message = `No member of "${this.#options.ensemble}" answers, and this page keeps trying: ${why}.${advice}`
      this.#notice({ code: 'FounderNeeded', message })
    }
    return TIMES.foundWait
  }
}
