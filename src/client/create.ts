import { ERROR_CODES, hasCode, KeeperError } from '../base/errors.ts'
import { parentOf } from '../base/paths.ts'
import type { CreateOptions, Data, Stat } from './api.ts'
import { checkFlag, refuse } from './arguments.ts'
import type { Chroot } from './chroot.ts'
import { failure, type Requests } from './requests.ts'
import { createOp } from './transactions.ts'

export interface Created {
  readonly path: string
  readonly stat: Stat
}

/**
 * Creates a node and, with `parents`, its missing ancestors. It sends one ordinary request for each
 * node, so it works with any ZooKeeper server. It also succeeds if other clients create or delete
 * the same ancestors concurrently.
 */
export async function createNode(
  requests: Requests,
  chroot: Chroot,
  path: string,
  data: Data | undefined,
  options: CreateOptions,
): Promise<Created> {
  const request = createOp(path, data, options, chroot, 'create2')
  const parents = checkFlag(options.parents, 'parents')
  const ask = (): Promise<Created> =>
    requests.ask(request, {
      path,
      signal: options.signal,
      write: true,
      read: (response) => ({ path: chroot.relative(response.path), stat: response.stat }),
      refused: (err) => {
        throw err === ERROR_CODES.NoNode ? noParent(path, chroot) : failure(err, path)
      },
    })
  if (!parents) return ask()
  const { signal } = options
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      const parent = parentOf(path)
      // A client does not create the root of its own chroot.
      if (!hasCode(error, 'NoNode') || parent === '/') throw error
      await createNode(requests, chroot, parent, null, { parents, ...(signal === undefined ? {} : { signal }) }).catch(
        (refusal: unknown) => {
          if (!hasCode(refusal, 'NodeExists')) throw refusal
        },
      )
    }
  }
}

/** Returns the option `ifMissing`. Throws BadArguments if it is combined with a sequential mode. */
export function checkIfMissing(options: CreateOptions | null): boolean {
  const ifMissing = checkFlag(options?.ifMissing, 'ifMissing')
  if (ifMissing && /sequential/i.test(String(options?.mode)))
    throw refuse('ifMissing', `cannot be used with the mode ${options?.mode}: each create makes a new node`)
  return ifMissing
}

/** Creates the node, or resolves with the stat of the one that exists already. */
export async function createIfMissing(
  path: string,
  create: () => Promise<Created>,
  exists: () => Promise<Stat | null>,
): Promise<Created> {
  for (;;) {
    try {
      return await create()
    } catch (error) {
      if (!hasCode(error, 'NodeExists')) throw error
    }
    // The stat is null if another client has deleted the node in between. Then try again.
    const stat = await exists()
    if (stat !== null) return { path, stat }
  }
}

function noParent(path: string, chroot: Chroot): KeeperError {
  const parent = parentOf(path)
  const message =
    parent === '/'
      ? `NoNode: ${path}: the client's chroot ${chroot.absolute('/')} does not exist.`
      : `NoNode: ${path}: its parent ${parent} does not exist. Create it first, or pass { parents: true }.`
  return new KeeperError('NoNode', message, { path })
}
