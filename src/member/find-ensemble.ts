import { abortedBySignal, KeeperError } from '../base/errors.ts'
import type { EnsembleId } from '../base/ids.ts'
import { TIMES } from '../base/limits.ts'
import { randomReplica } from '../base/random-replica.ts'
import { NO_ENSEMBLE, type Signal } from '../signaling/signal.ts'
import { detectMismatch, type SignalingSetup } from './signaling-setup.ts'

/**
 * The result of a search: the id of the ensemble, as its members have answered. `otherSecret`: only
 * processes with another secret, or without one, have answered; they may be members, or search,
 * too. Null: no process has answered.
 */
export type Found = EnsembleId | 'otherSecret' | null

export interface FindTerms {
  /** How long to ask, in milliseconds. */
  readonly ms: number
  readonly signal?: AbortSignal | undefined
  /** Prefer this ensemble: name another one only when the time is over. */
  readonly own?: EnsembleId
  /** Resolves when all members that could answer have had the time for it. */
  readonly enough?: Promise<void> | undefined
}

/** How often the question is repeated, in milliseconds. */
const SEEK_EVERY = 1000

/**
 * Asks which ensemble of this name there is, until a member answers or the time is over. Rejects
 * with Aborted, or if the signaling cannot be joined.
 */
export async function findEnsemble(setup: SignalingSetup, { ms, signal, own, enough }: FindTerms): Promise<Found> {
  const { signaling, topic } = setup
  if (signal?.aborted) throw abortedBySignal(signal)
  const self = randomReplica(crypto)
  const question: Signal = { kind: 'seek', ensemble: NO_ENSEMBLE, from: self, incarnation: 0 }
  const ask = (): void => signaling.send(question)
  let otherwise: Found = null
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
      signaling.onreach = ask
      const receive = ({ ensemble }: Signal): void => {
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
 * Asks for an ensemble of this name until a member of one answers, and returns its id. Each time
 * that none has answered, this calls `create`. That returns what it has created, or how many
 * milliseconds to ask before it is called again. Rejects as `findEnsemble` and `create` do, and
 * with WrongSecret if only processes with another secret answer. Those may look for members, too:
 * then both reject, because one of the two secrets is probably mistyped.
 */
export async function findOrCreate<T extends object>(
  setup: SignalingSetup,
  create: () => Promise<T | number> | number,
  { signal, enough }: Pick<FindTerms, 'signal' | 'enough'>,
): Promise<EnsembleId | T> {
  let terms: FindTerms = { ms: TIMES.foundWait, signal, enough }
  for (;;) {
    const found = await findEnsemble(setup, terms)
    // After a change of the secret, a removed device may be the only one that answers.
    const ensemble = found === 'otherSecret' ? ((await setup.storedEnsemble?.().catch(() => null)) ?? found) : found
    if (ensemble === 'otherSecret')
      throw new KeeperError('WrongSecret', `Others use the name "${setup.name}" with another secret, or without one.`)
    if (ensemble !== null) return ensemble
    const created = await create()
    if (typeof created !== 'number') return created
    // Without `enough`: once that has resolved, it would end every further question at once.
    terms = { ms: created, signal }
  }
}
