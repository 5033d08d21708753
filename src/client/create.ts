import { swallow } from '../base/debug.ts'
import { ERROR_CODES, hasCode, KeeperError } from '../base/errors.ts'
import { parentOf } from '../base/paths.ts'
import type { CreateOptions, Data, Stat } from './api.ts'
import { checkFlag, refuse } from './arguments.ts'
import type { Chroot } from './chroot.ts'
import type { MissingParents } from './missing-parents.ts'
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
  order?: MissingParents,
): Promise<Created> {
  const request = createOp(path, data, options, chroot, 'create2')
  const parents = checkFlag(options.parents, 'parents')
  const { signal } = options
  const ask = (): Promise<Created> =>
    requests.ask(request, {
      path,
      signal,
      write: true,
      read: (response) => ({ path: chroot.relative(response.path), stat: response.stat }),
      refused: (err) => {
        throw err === ERROR_CODES.NoNode ? noParent(path, chroot) : failure(err, path)
      },
    })
  const parent = parentOf(path)
  const withParents = async (): Promise<Created> => {
    await createNode(requests, chroot, parent, null, { parents, ...(signal === undefined ? {} : { signal }) }).catch(
      (refusal: unknown) => {
        if (!hasCode(refusal, 'NodeExists')) throw refusal
      },
    )
    return ask().catch(unlessNoNode)
  }
  const unlessNoNode = (error: unknown): Promise<Created> => {
    if (!hasCode(error, 'NoNode')) throw error
    return withParents()
  }
  // A client does not create the root of its own chroot.
  const mayLackParents = parents && parent !== '/'
  if (order === undefined) return mayLackParents ? ask().catch(unlessNoNode) : ask()
  return order.write([path], ask, { signal, withParents: mayLackParents ? withParents : undefined })
}

/** Returns the option `ifMissing`. Throws BadArguments if it is combined with a sequential mode. */
export function checkIfMissing(options: CreateOptions | null): boolean {
  const ifMissing = checkFlag(options?.ifMissing, 'ifMissing')
  if (ifMissing && /sequential/i.test(String(options?.mode)))
    throw refuse('ifMissing', `cannot be used with the mode ${options?.mode}: each create makes a new node`)
  return ifMissing
}

/** The pending calls of `create` with `ifMissing` in one session. */
export class CreatesIfMissing {
  /** For each path, the functions with which its calls read the node ahead of a deletion. */
  readonly #readers = new Map<string, Set<() => void>>()

  /** Creates the node, or resolves with the stat of the one that exists already. */
  async run(path: string, create: () => Promise<Created>, exists: () => Promise<Stat | null>): Promise<Created> {
    const beforeDeletions: Promise<Stat | null>[] = []
    // If such a read fails, the one below reports the error.
    const read = (): void => void beforeDeletions.push(exists().catch(swallow(null)))
    const readers = this.#readers.get(path) ?? new Set()
    this.#readers.set(path, readers.add(read))
    try {
      for (;;) {
        try {
          return await create()
        } catch (error) {
          if (!hasCode(error, 'NodeExists')) throw error
        }
        // There is no stat if another client has deleted the node in between. Then try again.
        const stat = (await exists()) ?? (await Promise.all(beforeDeletions)).find((found) => found !== null)
        if (stat !== undefined) return { path, stat }
      }
    } finally {
      readers.delete(read)
      if (readers.size === 0) this.#readers.delete(path)
    }
  }

  /** Call this before a deletion is sent, so that an earlier call does not create the node again. */
  beforeDelete(path: string): void {
    for (const read of this.#readers.get(path) ?? []) read()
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
