import { toHex } from '../../base/bytes.ts'
import { abortedBySignal, hasCode, KeeperError } from '../../base/errors.ts'
import { type EnsembleId, familyOf } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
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

export interface ChangeSecretOptions {
  /** The new secret: a password, or 16 to 64 random bytes. It must be new for this ensemble. */
  readonly secret: string | Uint8Array
  /** Ends the wait with `Aborted`. `open` with the new secret then finishes the change. */
  readonly signal?: AbortSignal
}

const CHANGE: WrongNames<ChangeSecretOptions> = { secret: 'password key newSecret', signal: 'abort' }

// Times are in milliseconds.
/** If the servers have not taken the new log by then, the keeper continues in the background. */
const UPLOAD_WAIT = 30_000
const POLL_EVERY = 100

const isSame = (a: Secret | undefined, b: Secret): boolean => typeof a === typeof b && String(a) === String(b)

/** See `Keeper.changeSecret`. `opened` are the keeper's options. */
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
  const begun = stored.find((one) => one.parent === parent && isSame(one.secrets?.next, secret))
  const child = (familyOf(parent) + toHex(crypto.getRandomValues(new Uint8Array(8)))) as EnsembleId
  let change: SecretChange = begun ?? { parent, child, secrets: { old, next: secret } }
  // The application has stored the new secret, so from here on `open` with it must find the change.
  await updateChanges(name, [], change)

  const network = await networkChunk()
  const setup = await network.setUpPageSignaling(options, () => undefined)
  try {
    const handover = await Handover.prepare(setup, change, options, (notice) => options.onNotice?.(notice))
    try {
      await handover.demandServers()
      if (isRemembered(name)) {
        const replaces = [parent, ...stored.flatMap(({ group }) => group?.replaces ?? [])]
        const invitation = writeInvitation(invitationOf(setup, change.child, 'member'))
        change = { ...change, group: { invitation, replaces } }
        await updateChanges(name, [], change)
      }
      await handover.reserve()
    } catch (error) {
      // An earlier attempt may have retired the old topic.
      if (begun === undefined && !hasCode(error, 'Aborted')) await updateChanges(name, [change])
      throw error
    }
  } finally {
    setup.end()
  }
  // The session ends first, so that its locks and tasks are free in the fork.
  await keeper.close()
  // The derived key saves stretching a password again.
  const changed = await open({ ...options, secret: setup.key?.root ?? secret, join: change.child })
  const until = performance.now() + UPLOAD_WAIT
  const waits = (): boolean => performance.now() < until && changed.state !== 'closed' && signal?.aborted !== true
  const isKept = await untilReplaced(change.child, waits)
  // Another device can write alone only when the server has the vote.
  if (isKept && options.keepVote !== true && network.expectsOthers(change.child))
    while (waits() && !(await votesAtServer(changed).catch(() => true))) await wait(POLL_EVERY)
  return changed
}
