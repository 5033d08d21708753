// The version rule on ZooKeeper servers, which have neither signals nor a log format. The znode
// /tk/version holds the highest VERSION that has written below /tk. Every keeper watches it, raises
// it before its first such write, and ends when it finds a higher number.
//
// ZooKeeper delivers a watch event before any reply that shows a later state. So a keeper never
// writes below /tk on the basis of what a newer one has stored. A write that has passed the gate before
// the event may still be applied after the number has risen, even if it waits for a new connection.
import { VERSION } from '../../base/build.ts'
import { textOrEmpty } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { hasCode } from '../../base/errors.ts'
import type { Zxid } from '../../base/zxid.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Stat } from '../../client/api.ts'
import type { Requeue } from '../../client/before-close.ts'
import type { PendingCall } from '../../client/call.ts'
import type { Client } from '../../client/client.ts'
import { warnOnce } from '../../client/known-options.ts'
import type { CallGate } from '../../client/options.ts'
import { dataOrNull } from '../../client/retrying/nodes.ts'
import { sessionIsOver } from '../../client/retrying/retry.ts'
import type { Request } from '../../jute/protocol.ts'

const ROOT = '/tk'
const VERSION_NODE = `${ROOT}/version`
/** How long `close` waits for held calls, or for the requeueing of tasks, in milliseconds. */
const CLOSE_WITHIN = 3000

/** What a session knows about the znode. `denied` means that the server refuses access to it. */
type Stored =
  | { readonly kind: 'unknown' | 'current' | 'denied' }
  | { readonly kind: 'higher'; readonly raisedAt: Zxid }
  | { readonly kind: 'lower'; readonly stat: Stat | null }

export interface GateParts {
  readonly client: Client
  /** Passes a call on to the session. */
  readonly send: (call: PendingCall) => void
  /** True if the previous session was on a ZooKeeper server, and not on a gateway. */
  readonly isOnZooKeeper: boolean
  /** Called with the higher number. It must close the keeper, because the gate stays shut. */
  readonly outdated: (version: number) => void
}

const isBelowRoot = (request: object): boolean => 'path' in request && String(request.path).startsWith(`${ROOT}/`)

/**
 * Holds back a session's writes below /tk until the znode is known to have this version. Later
 * calls wait behind them, to keep their order.
 */
export class VersionGate implements CallGate {
  readonly #parts: GateParts
  #isOnZooKeeper: boolean
  #stored: Stored = { kind: 'unknown' }
  readonly #held: PendingCall[] = []
  /** True while the gate makes a call of its own, which passes. */
  #isOwnCall = false
  #isUpdating = false
  /** Resolves when the gate has read the znode, or cannot read it. */
  checked: Promise<void> = Promise.resolve()

  constructor(parts: GateParts) {
    const { client } = parts
    this.#parts = parts
    this.#isOnZooKeeper = parts.isOnZooKeeper
    client.onState(({ state }) => {
      if (state === 'connected') this.#isOnZooKeeper = client.additions === 0
      // The event may be missed meanwhile, so later writes wait for a read on the next connection.
      if (state === 'suspended' && this.#stored.kind === 'current') this.#stored = { kind: 'unknown' }
      if (state !== 'suspended') this.#update()
    })
  }

  get isOnZooKeeper(): boolean {
    return this.#isOnZooKeeper
  }

  submit(call: PendingCall, request: Request): void {
    if (this.#isOwnCall) return this.#parts.send(call)
    const mustWait =
      call.write && !this.#isOpen && (request.kind === 'multi' ? request.ops : [request]).some(isBelowRoot)
    if (!mustWait && this.#held.length === 0) return this.#parts.send(call)
    this.#held.push(call)
    this.#update()
  }

  credentialsAdded(): void {
    if (this.#stored.kind === 'denied') this.#changed()
  }

  closing(requeue: Requeue | undefined): Promise<void> | null {
    const bounded = (pending: Promise<void>): Promise<void> =>
      unlessAborted(pending, AbortSignal.timeout(CLOSE_WITHIN)).catch(swallow())
    if (this.#stored.kind === 'higher')
      return requeue === undefined ? null : bounded(requeue((call) => this.#own(call), this.#stored.raisedAt))
    // Calls that were made before `close` are sent before it, as they are without a gate.
    return this.#held.length > 0 && this.#parts.client.state === 'connected' ? bounded(this.checked) : null
  }

  /** True if writes may pass. An ended session rejects them itself. */
  get #isOpen(): boolean {
    const { kind } = this.#stored
    return !this.#isOnZooKeeper || kind === 'current' || kind === 'denied' || this.#parts.client.endError !== null
  }

  readonly #changed = (): void => {
    if (this.#stored.kind === 'higher') return
    this.#stored = { kind: 'unknown' }
    this.#update()
  }

  #update(): void {
    if (!this.#isUpdating) this.checked = this.#catchUp()
  }

  /** Reads the znode, raises it if a write waits, and then releases the held calls. */
  async #catchUp(): Promise<void> {
    this.#isUpdating = true
    try {
      while (!this.#isOpen) {
        const stored = this.#stored
        if (stored.kind === 'unknown') await this.#attempt(this.#read())
        else if (stored.kind === 'lower' && this.#held.length > 0) await this.#attempt(this.#raise(stored.stat))
        else return
      }
      for (const call of this.#held.splice(0)) this.#parts.send(call)
    } catch {
      // No session has opened in time. The next connection reads the znode again.
      for (const call of this.#held.splice(0)) call.fail('SessionExpired', 'no new session for a whole session timeout')
    } finally {
      this.#isUpdating = false
    }
  }

  /** Awaits a step. After a conflict, a lost reply or an overload, the znode is read again. */
  async #attempt(step: Promise<void>): Promise<void> {
    try {
      await step
    } catch (error) {
      if (this.#parts.client.endError !== null) return
      if (sessionIsOver(error)) throw error
      if (hasCode(error, 'ConnectionLoss', 'OperationTimeout', 'ThrottledOp', 'NodeExists', 'BadVersion', 'NoNode'))
        return
      this.#stored = { kind: 'denied' }
      if (this.#held.length > 0)
        warnOnce(`this client cannot record its version, so older ones keep running: allow access to ${VERSION_NODE}`)
    }
  }

  async #read(): Promise<void> {
    const before = this.#stored
    // Only `exists` sets a watch on a missing znode.
    const [, node] = await this.#own((client) =>
      Promise.all([client.exists(VERSION_NODE, { watch: this.#changed }), dataOrNull(client, VERSION_NODE)]),
    )
    // The watch may have fired before this continuation.
    if (this.#stored !== before) return
    const version = Number(textOrEmpty(node?.data ?? null))
    if (node !== null && version > VERSION) {
      this.#stored = { kind: 'higher', raisedAt: node.stat.mzxid }
      this.#parts.outdated(version)
    } else this.#stored = version === VERSION ? { kind: 'current' } : { kind: 'lower', stat: node?.stat ?? null }
  }

  async #raise(stat: Stat | null): Promise<void> {
    const text = String(VERSION)
    this.#stored = { kind: 'unknown' }
    if (stat !== null) {
      await this.#own((client) => client.setData(VERSION_NODE, text, { version: stat.version }))
      return
    }
    if ((await this.#own((client) => client.exists(ROOT))) === null) await this.#own((client) => client.create(ROOT))
    await this.#own((client) => client.create(VERSION_NODE, text))
  }

  /** Lets the calls pass that `call` makes synchronously. */
  #own<T>(call: (client: Client) => T): T {
    this.#isOwnCall = true
    try {
      return call(this.#parts.client)
    } finally {
      this.#isOwnCall = false
    }
  }
}
