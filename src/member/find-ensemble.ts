// Finds an ensemble's id from its name, before this process has a replica. Processes exchange
// signals, which are small messages on a publish/subscribe topic, for example at a signaling
// server. Members answer the signal `seek`, and each answer carries the id of their ensemble.
import { swallow } from '../base/debug.ts'
import { abortedBySignal, KeeperError } from '../base/errors.ts'
import type { EnsembleId } from '../base/ids.ts'
import { TIMES } from '../base/limits.ts'
import { randomReplica } from '../base/random-replica.ts'
import { NO_ENSEMBLE, type Signal } from '../signaling/signal.ts'
import { detectMismatch, type SignalingSetup } from './signaling-setup.ts'

/**
 * The result of a search. An id is the ensemble whose members answered. `otherSecret` means that
 * only processes with another secret, or without one, answered; they may be members, or may be
 * searching too. Null means that no process answered.
 */
export type Found = EnsembleId | 'otherSecret' | null

export interface FindTerms {
  /** How long to search, in milliseconds. */
  readonly ms: number
  readonly signal?: AbortSignal | undefined
  /**
   * The preferred ensemble. If only another ensemble answers, its id is returned when the search
   * ends.
   */
  readonly own?: EnsembleId
  /** Ends the search early. Resolves when every member that could answer has had time to do so. */
  readonly enough?: Promise<void> | undefined
}

/** How often the `seek` signal is repeated, in milliseconds. */
const SEEK_EVERY = 1000

/**
 * Discovers the id of the ensemble with this name, by broadcasting `seek` until a member answers or
 * the search times out. Rejects with Aborted, or with the error of a signaling transport that
 * cannot be joined.
 */
export async function findEnsemble(setup: SignalingSetup, { ms, signal, own, enough }: FindTerms): Promise<Found> {
  const { signaling, topic } = setup
  if (signal?.aborted) throw abortedBySignal(signal)
  const self = randomReplica(crypto)
  const question: Signal = { kind: 'seek', ensemble: NO_ENSEMBLE, from: self, incarnation: 0 }
  const ask = (): void => signaling.send(question)
  /** The result if the search ends without an answer from the wanted ensemble. */
  let otherwise: Found = null
  // Processes with another secret use another topic and cannot answer `seek`. They are detected on
  // a topic that depends only on the name.
  const detector = detectMismatch(setup, self, () => {
    otherwise ??= 'otherSecret'
  })
  const again = setInterval(ask, SEEK_EVERY)
  let stop = (): void => {}
  try {
    return await new Promise<Found>((resolve, reject) => {
      const aborted = (): void => reject(abortedBySignal(signal))
      const over = (): void => resolve(otherwise)
      const late = setTimeout(over, ms)
      void enough?.then(over)
      stop = () => {
        clearTimeout(late)
        signal?.removeEventListener('abort', aborted)
      }
      signal?.addEventListener('abort', aborted)
      // Ask again whenever the transport may reach new processes, as after a reconnection.
      signaling.onreach = ask
      const receive = ({ ensemble }: Signal): void => {
        // A signal without an ensemble comes from another process that is searching.
        if (ensemble === NO_ENSEMBLE) return
        if (own === undefined || ensemble === own) resolve(ensemble)
        else if (otherwise === null || otherwise === 'otherSecret') otherwise = ensemble
      }
      Promise.all([signaling.join(topic, receive, self), detector.enter()]).then(ask, reject)
    })
  } finally {
    stop()
    clearInterval(again)
    signaling.leave()
    detector.leave()
  }
}

/**
 * Finds the ensemble with this name and returns its id, or else creates one. After each search
 * without an answer it calls `create`. If that returns an object, this function returns it. If it
 * returns a number, this function searches for that many milliseconds and then calls it again.
 *
 * Rejects as `findEnsemble` and `create` do, and with WrongSecret if only processes with another
 * secret answer. If those are searching too, both sides reject, because one of the two secrets is
 * probably mistyped.
 */
export async function findOrCreate<T extends object>(
  setup: SignalingSetup,
  create: () => Promise<T | number> | number,
  { signal, enough }: Pick<FindTerms, 'signal' | 'enough'>,
): Promise<EnsembleId | T> {
  let terms: FindTerms = { ms: TIMES.foundWait, signal, enough }
  for (;;) {
    const found = await findEnsemble(setup, terms)
    // After a change of the secret, the only process that answers may be a device that still has
    // the old one. So check whether a signaling server stores a log under our secret.
    const ensemble = found === 'otherSecret' ? ((await setup.storedEnsemble?.().catch(swallow(null))) ?? found) : found
    if (ensemble === 'otherSecret')
      throw new KeeperError(
        'WrongSecret',
        `Others use the name "${setup.name}" with another secret, or without one. Use their secret, or another name.`,
      )
    if (ensemble !== null) return ensemble
    const created = await create()
    if (typeof created !== 'number') return created
    // `enough` is omitted: once resolved, it would end every further search immediately.
    terms = { ms: created, signal }
  }
}
