// When an ensemble continues without some of this browser's data, as after a restore from a backup,
// the replica *sets aside* a copy of its old tree. This file presents those copies to the
// application's `onCopy` callback.
import { ERROR_CODES, KeeperError } from '../../base/errors.ts'
import { checkPath } from '../../client/arguments.ts'
import type { PendingCall } from '../../client/call.ts'
import { EventCursor } from '../../client/event-cursor.ts'
import { offlineReadsFrom } from '../../client/offline-reads.ts'
import { failure, Requests } from '../../client/requests.ts'
import type { SetAsideCopies } from '../../tab/parts.ts'
import type { OwnCopy } from '../api.ts'

/**
 * Calls `offer` for each copy that this browser has set aside, newest first. `held` gives access to
 * the copies, which the worker holds. Ids in `offered` are skipped, and new ones are added to that
 * set.
 */
export async function offerCopies(
  held: SetAsideCopies,
  offered: Set<string>,
  offer: (copy: OwnCopy) => void,
): Promise<void> {
  for (const { id, at } of await held.copies()) {
    if (offered.has(id)) continue
    offered.add(id)
    offer({ ...readsOf(id, held), setAside: { at, remove: () => held.removeCopy(id) } })
  }
}

/**
 * Returns read methods that encode ordinary client requests, which the worker answers from the
 * copy.
 */
function readsOf(id: string, held: SetAsideCopies): Omit<OwnCopy, 'setAside'> {
  // Runs one read. `send` encodes it and decodes its reply, as for a connected client.
  const read = <T>(path: string, send: (requests: Requests) => Promise<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      checkPath(path)
      let why: unknown = null
      const answer = async (packets: readonly Uint8Array[]): Promise<readonly (Uint8Array | null)[]> => {
        try {
          const answers = await held.answerFromCopy(id, packets)
          if (answers.includes(null)) throw await refusal(path, id, held)
          return answers
        } catch (error) {
          why = error
          throw error
        }
      }
      const submit = (call: PendingCall): void => {
        const answered = (): void => {
          if (!call.done) reject(why)
        }
        // `OfflineReads` sends the call to `answer` instead of a server, and then calls `answered`.
        // If the call is still unsettled then, `answer` has failed with the error `why`.
        const cursor = new EventCursor()
        offlineReadsFrom(answer)({ withWatches: false, cursor, isAway: () => true, answered }).add(call)
      }
      send(new Requests(submit)).then(resolve, reject)
    })
  return {
    exists: (path) =>
      read(path, (requests) =>
        requests.ask(
          { kind: 'exists', path, watch: false },
          {
            path,
            read: ({ stat }) => stat,
            refused: (err) => {
              if (err !== ERROR_CODES.NoNode) throw failure(err, path)
              return null
            },
          },
        ),
      ),
    getData: (path) =>
      read(path, (requests) =>
        requests.ask(
          { kind: 'getData', path, watch: false },
          { path, read: ({ data, stat }) => ({ data: data?.slice() ?? null, stat }) },
        ),
      ),
    getChildren: (path) =>
      read(path, (requests) =>
        requests.ask(
          { kind: 'getChildren2', path, watch: false },
          { path, read: ({ children, stat }) => ({ children: [...children].sort(), stat }) },
        ),
      ),
  }
}

/**
 * Returns the error for a read that the worker did not answer: the node is protected, or the copy
 * was removed.
 */
async function refusal(path: string, id: string, held: SetAsideCopies): Promise<KeeperError> {
  const isThere = (await held.copies()).some((copy) => copy.id === id)
  return isThere
    ? new KeeperError('NoAuth', `${path}: a copy only exposes nodes that everyone may read.`, { path })
    : new KeeperError('Closed', `${path}: this copy was removed.`, { path })
}
