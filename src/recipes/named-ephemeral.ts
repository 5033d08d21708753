// Imported helpers: `untilAnswered` retries a step after a lost connection. `settleOutcome` is a
// `sync`, after which reads show all earlier writes. `ensureNode` creates a node and its ancestors
// if they are missing.
import { swallow } from '../base/debug.ts'
import { hasCode } from '../base/errors.ts'
import { NO_SESSION } from '../base/ids.ts'
import { parentOf } from '../base/paths.ts'
import type { CreateMode, Data, ZnodeClient } from '../client/api.ts'
import { warn } from '../client/known-options.ts'
import { ownedNodes } from '../client/owned-nodes.ts'
import { noteReleased } from './after-stop.ts'
import { AsyncMutex } from './async-mutex.ts'
import { untilGone } from './node-change.ts'
import { dataOrNull, ensureNode } from './nodes.ts'
import { sessionIsOver, settleOutcome, untilAnswered } from './retry.ts'

/** The state that all NamedEphemeral objects of one session and path share. */
interface Shared {
  /** The number of objects that have not released the node. */
  users: number
  /** How many of them are exclusive. */
  exclusiveUsers: number
  /** Serializes the creation and the release of the node. */
  readonly mutex: AsyncMutex
}

interface NodeTerms {
  /** The mode with which a missing parent is created. The default is `persistent`. */
  readonly parentMode?: CreateMode
  /** True if the application has chosen the name, so that the node may serve as a lock. */
  readonly isExclusive: boolean
}

const sharedNodes = new WeakMap<ZnodeClient, Map<string, Shared>>()

function sharedAt(client: ZnodeClient, path: string): Shared {
  const paths = sharedNodes.get(client) ?? new Map<string, Shared>()
  sharedNodes.set(client, paths)
  const shared = paths.get(path) ?? { users: 0, exclusiveUsers: 0, mutex: new AsyncMutex() }
  paths.set(path, shared)
  return shared
}

/**
 * An ephemeral node of this session, for the recipes `membership` and `presence`. The application
 * may have chosen its name, so other sessions may compete for the path. Another session's node is
 * never changed or deleted.
 *
 * Objects of one session with the same path share the node by reference counting. The node has the
 * data that was written last, and is deleted when the last object releases it. So if a UI component
 * leaves and immediately rejoins, the node exists afterwards, whichever of the two calls runs
 * first.
 */
export class NamedEphemeral {
  readonly #client: ZnodeClient
  readonly #path: string
  readonly #parentMode: CreateMode
  readonly #isExclusive: boolean
  readonly #shared: Shared
  /** True if the node may have been created, although no reply has confirmed it. */
  #isUncertain = false
  #released: Promise<void> | null = null

  constructor(client: ZnodeClient, path: string, { parentMode = 'persistent', isExclusive }: NodeTerms) {
    this.#client = client
    this.#path = path
    this.#parentMode = parentMode
    this.#isExclusive = isExclusive
    this.#shared = sharedAt(client, path)
    this.#shared.users++
    if (isExclusive) this.#shared.exclusiveUsers++
  }

  /**
   * Creates the node. Resolves with false if another session has a node at this path. Always call
   * `release` afterwards: even if this rejects, the node may have been created.
   */
  create(data: Data, signal?: AbortSignal): Promise<boolean> {
    const client = this.#client
    this.#isUncertain = true
    return this.#shared.mutex.run(async () => {
      for (;;) {
        try {
          const create = (call: { readonly signal?: AbortSignal }) =>
            client.create(this.#path, data, { ...call, mode: 'ephemeral' })
          await untilAnswered(client, create, signal)
          break
        } catch (error) {
          if (hasCode(error, 'NoNode')) {
            await ensureNode(client, parentOf(this.#path), this.#parentMode, signal)
            continue
          }
          if (!hasCode(error, 'NodeExists')) throw error
        }
        // The node exists. It may be this session's own: an earlier try created it and the reply
        // was lost, or another NamedEphemeral did. Then write the data into it. If it has
        // disappeared meanwhile, try again.
        const owner = await this.#owner(signal)
        if (owner !== null && owner !== client.sessionId) {
          this.#isUncertain = false
          return false
        }
        if (owner !== null && (await writeOwn(client, this.#path, data, signal))) break
      }
      this.#isUncertain = false
      if (this.#isExclusive) ownedNodes.get(client)?.claim(this.#path)
      return true
    }, signal)
  }

  /**
   * Waits until the path is free, and then creates the node with the latest result of `data()`. It
   * warns if a persistent node blocks the path, because no session's end will delete that node.
   */
  async createWhenFree(data: () => Data, signal: AbortSignal): Promise<void> {
    let written = data()
    while (!(await this.create(written, signal))) {
      if ((await this.#owner(signal)) === NO_SESSION)
        warn(`${this.#path} is a persistent node: this page waits until a client deletes it`)
      await untilGone(this.#client, this.#path, signal)
      written = data()
    }
    // The data may have changed while the node was being created.
    while (written !== data()) {
      written = data()
      await writeOwn(this.#client, this.#path, written, signal)
    }
  }

  /** Resolves with true if the node exists and belongs to this session. */
  async isOurs(signal?: AbortSignal): Promise<boolean> {
    return (await this.#owner(signal)) === this.#client.sessionId
  }

  /** Drops this object's reference, and deletes the node if it was the last one. Idempotent. */
  release(): Promise<void> {
    this.#released ??= this.#release()
    return this.#released
  }

  #release(): Promise<void> {
    this.#shared.users--
    if (this.#isExclusive && --this.#shared.exclusiveUsers === 0) noteReleased(this.#client, this.#path)
    return this.#shared.mutex.run(async () => {
      if (this.#shared.users > 0) return
      if (this.#isUncertain) await settleOutcome(this.#client, this.#path).catch(swallow())
      await deleteOwn(this.#client, this.#path)
      if (this.#shared.users === 0) sharedNodes.get(this.#client)?.delete(this.#path)
    })
  }

  /** Resolves with the session that owns the node, or with null if there is no node. */
  async #owner(signal?: AbortSignal): Promise<bigint | null> {
    const client = this.#client
    const found = await untilAnswered(client, (call) => dataOrNull(client, this.#path, call), signal)
    return found?.stat.ephemeralOwner ?? null
  }
}

/**
 * Deletes the node if it belongs to this session. Idempotent. After a lost reply it reads the node
 * again before the next attempt, because another session may have created its own node there
 * meanwhile.
 */
async function deleteOwn(client: ZnodeClient, path: string): Promise<void> {
  try {
    for (;;) {
      const found = await untilAnswered(client, () => dataOrNull(client, path))
      if (found?.stat.ephemeralOwner !== client.sessionId) return
      try {
        await client.delete(path, { version: found.stat.version })
        return
      } catch (error) {
        if (!hasCode(error, 'ConnectionLoss', 'BadVersion')) throw error
      }
      await settleOutcome(client, path)
    }
  } catch (error) {
    if (!hasCode(error, 'NoNode') && !sessionIsOver(error)) throw error
  }
}

/**
 * Writes the data if the node belongs to this session. Resolves with false if it does not, or is
 * missing.
 */
export async function writeOwn(client: ZnodeClient, path: string, data: Data, signal?: AbortSignal): Promise<boolean> {
  for (;;) {
    const found = await untilAnswered(client, (options) => dataOrNull(client, path, options), signal)
    if (found?.stat.ephemeralOwner !== client.sessionId) return false
    const { version } = found.stat
    try {
      await untilAnswered(client, (options) => client.setData(path, data, { ...options, version }), signal)
      return true
    } catch (error) {
      if (hasCode(error, 'NoNode')) return false
      // BadVersion: there was another write meanwhile, or this one was applied and its reply lost.
      if (!hasCode(error, 'BadVersion')) throw error
    }
  }
}
