// Imported helpers: `untilAnswered` retries a step after a lost connection. `settleOutcome` is a
// `sync`, after which reads show all earlier writes. `ensureNode` creates a node and its ancestors
// if they are missing.

import { swallow } from '../base/debug.ts'
import { hasCode } from '../base/errors.ts'
import { NO_SESSION } from '../base/ids.ts'
import { parentOf } from '../base/paths.ts'
import type { CreateMode, Data, ZnodeClient } from '../client/api.ts'
import { warn } from '../client/known-options.ts'
import { acrossSessions } from '../client/retrying/across-sessions.ts'
import { noteReleased } from '../client/retrying/after-stop.ts'
import { AsyncMutex } from '../client/retrying/async-mutex.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { untilGone } from '../client/retrying/node-change.ts'
import { dataOrNull, ensureNode } from '../client/retrying/nodes.ts'
import { sessionIsOver, settleOutcome, untilAnswered } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import type { Content, OwnData } from './own-data.ts'

/** The state that all NamedEphemeral objects of one session and path share. */
interface Shared {
  /** The number of objects that have not released the node. */
  users: number
  /** How many of them are exclusive. */
  exclusiveUsers: number
  /** Serializes the creation, the writes and the release of the node. */
  readonly mutex: AsyncMutex
  /** The `serial` of the data that was written last. Null until the node has been created. */
  written: number | null
}

interface NodeTerms {
  /** The mode with which a missing parent is created. The default is `persistent`. */
  readonly parentMode?: CreateMode
  /** True if the application has chosen the name, so that the node may serve as a lock. */
  readonly isExclusive: boolean
}

const sharedByPath = (): Map<string, Shared> => new Map()

function sharedAt(client: ZnodeClient, path: string): Shared {
  const paths = scopeOf(client).part(sharedByPath)
  const shared = paths.get(path) ?? { users: 0, exclusiveUsers: 0, mutex: new AsyncMutex(), written: null }
  paths.set(path, shared)
  return shared
}

/**
 * An ephemeral node of this session, for the recipes `membership` and `presence`. The application
 * may have chosen its name, so other sessions may compete for the path. Another session's node is
 * never changed or deleted.
 *
 * Objects of one session with the same path share the node by reference counting. The node has the
 * data of the latest call, and is deleted when the last object releases it. So if a UI component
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
   * Creates the node with the latest data. Resolves with false if another session has a node at this
   * path. Always call `release` afterwards: even if this rejects, the node may have been created.
   */
  create(own: OwnData, signal?: AbortSignal): Promise<boolean> {
    const client = this.#client
    this.#isUncertain = true
    return this.#shared.mutex.run(async () => {
      const { data, serial } = own.latest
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
      this.#shared.written = serial
      if (this.#isExclusive) scopeOf(client).owned?.claim(this.#path)
      return true
    }, signal)
  }

  /**
   * Waits until the path is free, and then creates the node with the latest data. It warns if a
   * persistent node blocks the path, because no session's end will delete that node.
   */
  async createWhenFree(own: OwnData, signal: AbortSignal): Promise<void> {
    while (!(await this.create(own, signal))) {
      if ((await this.#owner(signal)) === NO_SESSION)
        warn(`${this.#path} is a persistent node: this page waits until a client deletes it`)
      await untilGone(this.#client, this.#path, signal)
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
      this.#shared.written = null
      if (this.#shared.users === 0) scopeOf(this.#client).part(sharedByPath).delete(this.#path)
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
 * Resolves with true when the keeper's node at `path` has this content or a later one, or if the
 * current session has yet to create the node, which then gets the latest data. Resolves with false
 * if another client has deleted the node. `signal` aborts only the wait for the next session.
 */
export function updateOwn(
  context: RecipeContext,
  { path, own }: { readonly path: string; readonly own: OwnData },
  { serial }: Content,
  signal: AbortSignal,
): Promise<boolean> {
  const write = async (client: ZnodeClient, shared: Shared): Promise<boolean> => {
    if (shared.written === null || shared.written >= serial) return true
    const { latest } = own
    if (!(await writeOwn(client, path, latest.data))) {
      // The node may have ended with its session, which the replica can show before the client
      // learns it. A `sync` then rejects, and the update continues in the next session.
      await settleOutcome(client, path)
      if (!(await writeOwn(client, path, latest.data))) return false
    }
    shared.written = latest.serial
    return true
  }
  const inSession = async ({ client }: RecipeContext): Promise<boolean> => {
    const shared = scopeOf(client).part(sharedByPath).get(path)
    if (shared !== undefined) return shared.mutex.run(() => write(client, shared))
    // There is nothing to write, but like any call, this waits until the session can answer.
    await untilAnswered(client, (call) => client.exists(path, call), signal)
    return true
  }
  return acrossSessions(context, inSession, signal)
}

/**
 * Writes the data if the node belongs to this session. Resolves with false if it does not, or is
 * missing.
 */
async function writeOwn(client: ZnodeClient, path: string, data: Data, signal?: AbortSignal): Promise<boolean> {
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
