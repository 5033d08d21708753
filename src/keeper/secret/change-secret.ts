import { toHex } from '../../base/bytes.ts'
import { abortedBySignal, hasCode, KeeperError } from '../../base/errors.ts'
import { type EnsembleId, familyOf } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { attempt } from '../../signaling/uncaught.ts'
import { votesAtServer } from '../admin/forget.ts'
import { isRemembered } from '../joining/groups.ts'
import { invitationOf } from '../joining/invitation.ts'
import { writeInvitation } from '../joining/invitation-text.ts'
import { networkChunk } from '../joining/lazy-network.ts'
import type { Keeper } from '../keeper.ts'
import { type CheckedOptions, checkOpenOptions, isSignaling } from '../options.ts'
import { wait } from '../page/clock.ts'
import { Handover, untilReplaced } from './handover.ts'
import { type Secret, type SecretChange, storedChanges, updateChanges } from './stored-changes.ts'

/** The options of {@link Keeper.changeSecret}. */
export interface ChangeSecretOptions {
  /**
   * The new secret: a password, or 16 to 64 random bytes. This ensemble must not have used it
   * before.
   */
  readonly secret: string | Uint8Array
  /** Aborts the call with `Aborted`. A later `open` with the new secret finishes the change. */
  readonly signal?: AbortSignal
}

const CHANGE: WrongNames<ChangeSecretOptions> = { secret: 'password key newSecret', signal: 'abort' }

// Times are in milliseconds.
/**
 * How long the call waits for the signaling servers to store the new log. After that, the upload
 * continues in the background.
 */
const UPLOAD_WAIT = 30_000
const POLL_EVERY = 100

const isSame = (a: Secret | undefined, b: Secret): boolean => typeof a === typeof b && String(a) === String(b)

/**
 * Implements `Keeper.changeSecret`, which forks the ensemble: a new ensemble (the *child*) starts
 * with the data of the old one (the *parent*), under the new secret.
 *
 * This function records the change in the browser, and registers the child at the signaling server,
 * so that no other device creates an empty ensemble for the new secret. It then reopens the keeper.
 * `open` finds the recorded change and performs the remaining steps (`finishChange` in
 * handover.ts), just as it would after a crash.
 *
 * `opened` are the options of the current keeper.
 */
export async function changeSecret(
  keeper: Keeper,
  opened: CheckedOptions,
  given: ChangeSecretOptions,
  open: (options: CheckedOptions) => Promise<Keeper>,
): Promise<Keeper> {
  const { secret, signal } = checkOptions(given, CHANGE)
  if (secret === undefined || secret === null) throw refuse('secret', 'must be a password, or 16 to 64 bytes')
  const { join: _, fork: __, signal: ___, ...same } = opened
  const options = checkOpenOptions({ ...same, secret, create: 'never', ...(signal && { signal }) })
  const { ensemble: name, role, server, signaling, secret: old } = opened
  if (role === 'client' || server !== undefined || !old || signaling === undefined || isSignaling(signaling))
    throw new KeeperError('Unsupported', 'changeSecret is for members with a secret and signaling servers.')
  if (signal?.aborted) throw abortedBySignal(signal)

  const parent = (await keeper.inspect()).ensembleId as EnsembleId
  const stored = await storedChanges(name)
  // `begun` is an earlier, unfinished attempt at the same change, which this call resumes.
  const begun = stored.find((one) => one.parent === parent && isSame(one.secrets?.next, secret))
  // The child's id keeps the first half of the parent's, and has a random second half.
  const child = (familyOf(parent) + toHex(crypto.getRandomValues(new Uint8Array(8)))) as EnsembleId
  let change: SecretChange = begun ?? { parent, child, secrets: { old, next: secret } }
  // Record the change first. The application has stored the new secret already, so from now on
  // `open` with that secret must find the change.
  await updateChanges(name, [], change)

  const network = await networkChunk()
  const setup = await network.setUpPageSignaling(options, () => undefined)
  try {
    const handover = await Handover.prepare(setup, change, options, (notice) =>
      attempt(() => options.onNotice?.(notice)),
    )
    try {
      await handover.demandServers()
      // If the ensemble was opened with `Keeper.openGroup`, also record an invitation to the child.
      // `openGroup` then uses that invitation instead of the old secret.
      if (isRemembered(name)) {
        const replaces = [parent, ...stored.flatMap(({ group }) => group?.replaces ?? [])]
        const invitation = writeInvitation(invitationOf(setup, change.child, 'member'))
        change = { ...change, group: { invitation, replaces } }
        await updateChanges(name, [], change)
      }
      await handover.reserve()
    } catch (error) {
      // Delete the recorded change only if this is the first attempt. An earlier attempt may
      // already have closed the old ensemble's log at the signaling servers, and then the change
      // must be finished.
      if (begun === undefined && !hasCode(error, 'Aborted')) await updateChanges(name, [change])
      throw error
    }
  } finally {
    setup.end()
  }
  // The session ends first, so that its locks and tasks are free in the fork.
  await keeper.close()
  // Pass the key that was derived from the new secret, so that the slow derivation from a password
  // is not repeated.
  const changed = await open({ ...options, secret: setup.key?.root ?? secret, join: change.child })
  const until = performance.now() + UPLOAD_WAIT
  const waits = (): boolean => performance.now() < until && changed.state !== 'closed' && signal?.aborted !== true
  // This waits while the servers replace the old log. `isKept` is false if none stores logs.
  const isKept = await untilReplaced(change.child, waits)
  // If other devices are expected, wait until the signaling server has become the ensemble's voter.
  // Only then can another device write while this one is offline.
  if (isKept && options.keepVote !== true && network.expectsOthers(change.child))
    while (waits() && !(await votesAtServer(changed).catch(() => true))) await wait(POLL_EVERY)
  return changed
}
