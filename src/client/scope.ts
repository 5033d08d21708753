// The owner of the state that belongs to one session or to one keeper. Recipe and queue objects are
// cheap, and an application makes several for one name, so what they share cannot be their fields.
import type { ZnodeClient } from './api.ts'
import type { Requeue } from './before-close.ts'
import type { HoldDeadline } from './hold-deadline.ts'
import type { OwnedNodes } from './owned-nodes.ts'
import type { WaitingCalls } from './waiting-calls.ts'

/** State that lives as long as a session or a keeper. */
class Scope {
  readonly #parts = new Map<unknown, unknown>()

  /**
   * Returns this scope's result of `create`, which is called on first use. The function is also the
   * key, so it must be declared at the top level of a file.
   */
  part<T>(create: () => T): T {
    if (!this.#parts.has(create)) this.#parts.set(create, create())
    return this.#parts.get(create) as T
  }
}

/** The state of a keeper, which outlives its sessions. */
class KeeperScope extends Scope {
  /** Undefined for a client that has only one session. */
  waiting: WaitingCalls | undefined
}

/** The state of one session. */
class SessionScope extends Scope {
  readonly keeper: KeeperScope
  /** The nodes by which the session may exclude others. */
  owned: OwnedNodes | undefined
  /** Undefined for a client without a replica of its own. */
  holdDeadline: HoldDeadline | undefined
  /** Set if the session runs tasks, so that the client needs no code of the queue. */
  requeue: Requeue | undefined
  /**
   * The writes that were put off. `keeper.close()` calls these functions, and awaits them before it
   * ends the session. Each must resolve promptly, also without a quorum.
   */
  readonly beforeClose: Set<() => Promise<unknown>> = new Set()

  constructor(keeper: KeeperScope) {
    super()
    this.keeper = keeper
  }
}

/** `ZnodeClient` is a public interface, so the scope cannot be one of its properties. */
const scopes = new WeakMap<ZnodeClient, SessionScope>()

/** Returns the state of the client's session. */
export const scopeOf = (client: ZnodeClient): SessionScope => scopes.get(client) ?? openScope(client)

/** Creates the scope of a new client. It has the keeper of `previous`, whose session has expired. */
export function openScope(client: ZnodeClient, previous?: ZnodeClient): SessionScope {
  const scope = new SessionScope(previous === undefined ? new KeeperScope() : scopeOf(previous).keeper)
  scopes.set(client, scope)
  return scope
}
