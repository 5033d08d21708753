// A lease is a persistent node with its holder and duration as JSON, and it expires that long after
// the node's `mtime`. The holder also runs a local timer, and records in an ephemeral child whether
// it has fired (`LeaseTimers`), in case the clock of the ensemble's leader jumps.
//
// Imported helpers: `ExactlyOnceWriter` commits a transaction exactly once, even if its reply is
// lost. `untilAnswered` retries a step after a lost connection. `waitSignal` merges `timeout` and
// `signal` into one signal. A `WrongNames` table lists the valid options, each with wrong names for
// a "did you mean" hint.
import { hasCode } from '../base/errors.ts'
import type { Op, Stat } from '../client/api.ts'
import { refuse } from '../client/arguments.ts'
import { checkOptions, type WrongNames } from '../client/known-options.ts'
import { inKnownSession } from '../client/retrying/after-stop.ts'
import { nonce, type RecipeContext } from '../client/retrying/context.ts'
import { ExactlyOnceWriter } from '../client/retrying/exactly-once.ts'
import { dataOrNull, ensureNode } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { checkWhole, WAIT } from './arguments.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'
import { fromJson } from './json.ts'
import { LeaseTimers, timerOps, timerPath } from './lease-timers.ts'
import { toNodeName } from './node-name.ts'

export const LEASES_ROOT = '/tk/leases'

/** The content of a lease's node. `duration` is in milliseconds. */
interface Terms {
  readonly holder: string
  readonly duration: number
}

/** State that a lease shares with its renewals, so that any of these objects can release it. */
interface LeaseState {
  /** The node's version after the last renewal. */
  version: number
  released: boolean
}

/** The options of `leases.obtain`. */
export interface LeaseOptions extends WaitOptions {
  /**
   * The holder's name. A page that passes the same name can renew the lease, even after a reload.
   *
   * @defaultValue A random name.
   */
  readonly holder?: string
}

const LEASE_OPTIONS: WrongNames<LeaseOptions> = { ...WAIT, holder: 'owner id' }

/** A lock that lasts for a fixed time, independently of any session. */
export interface Lease {
  /** The name of the holder. */
  readonly holder: string
  /**
   * The expiry time, in milliseconds since 1970 by the leader's clock. No other holder gets the
   * lease before then, unless it is released.
   */
  readonly until: number
  /**
   * Returns an operation for a `multi`. It makes the whole transaction fail with `BadVersion` once
   * the lease was renewed, released, or taken by another holder.
   */
  guard(): Op
  /**
   * Extends the lease to its full duration from now, and resolves with the renewed lease. Resolves
   * with null if the lease was released, or has expired and another holder has it.
   */
  renew(): Promise<Lease | null>
  /** Releases the lease, including all its renewals. Idempotent. */
  release(): Promise<void>
}

/**
 * Time-limited locks that outlive pages, available as `keeper.leases`. A reloaded page gets its
 * lease back by passing the same `holder`. Times come from the leader's clock, as recorded in the
 * log. If that clock jumps, the holder's own timer decides instead, as long as its session lasts.
 * kazoo: NonBlockingLease, which trusts the clock of each client.
 */
export interface Leases {
  /**
   * Acquires the lease for `duration` milliseconds from now, or renews it if `holder` already has
   * it. It does not wait, and resolves with null if another holder has the lease. Without `holder`
   * the name is random, so only the returned object can renew the lease.
   *
   * @throws `KeeperError` with `BadArguments`. After `Timeout`, `Aborted` or `SessionExpired`, the
   * lease may have been acquired anyway, and then lasts until it expires.
   */
  obtain(name: string, duration: number, options?: LeaseOptions): Promise<Lease | null>
}

export class LeaseRecipe implements Leases {
  readonly #context: RecipeContext
  readonly #writer: ExactlyOnceWriter
  readonly #timers: LeaseTimers

  constructor(context: RecipeContext) {
    this.#context = context
    this.#writer = new ExactlyOnceWriter(context, 'other')
    this.#timers = new LeaseTimers(context)
  }

  obtain(name: string, duration: number, options: LeaseOptions = {}): Promise<Lease | null> {
    return this.#obtain(name, duration, options, { version: 0, released: false })
  }

  async #obtain(name: string, duration: number, options: LeaseOptions, state: LeaseState): Promise<Lease | null> {
    checkWhole(duration, 'duration', 1)
    const path = `${LEASES_ROOT}/${toNodeName('name', name)}`
    const { clock, random } = this.#context
    const { holder = nonce(random), timeout, signal: given } = checkOptions(options, LEASE_OPTIONS)
    if (typeof holder !== 'string') throw refuse('holder', 'must be a text')
    const terms: Terms = { holder, duration }
    using wait = waitSignal(clock, { signal: given, timeout })
    const { signal } = wait
    return await inKnownSession(this.#context, 'other', () => this.#take({ name, path }, terms, state, signal), signal)
  }

  async #take(
    { name, path }: { readonly name: string; readonly path: string },
    terms: Terms,
    state: LeaseState,
    signal: AbortSignal,
  ): Promise<Lease | null> {
    const { client } = this.#context
    const { holder, duration } = terms
    await ensureNode(client, LEASES_ROOT, 'persistent', signal)
    for (;;) {
      // This empty write returns the leader's time as its `mtime`. It also ensures that the
      // following reads see all earlier writes.
      const { mtime: now } = await untilAnswered(client, (call) => client.setData(LEASES_ROOT, null, call), signal)
      const read = (at: string) => untilAnswered(client, (call) => dataOrNull(client, at, call), signal)
      const [found, timer] = await Promise.all([read(path), read(timerPath(path))])
      // `held` is null if the lease never existed or was released.
      const held = found && termsOf(found.data)
      const isOver = found === null || held === null || this.#timers.isOver(path, found.stat, held.duration, timer, now)
      if (!isOver && held.holder !== holder) return null
      // Take or renew the lease with compare-and-swap, and replace the timer node in the same
      // transaction. `version` is the one that the lease's node will then have.
      const version = (found?.stat.version ?? -1) + 1
      const write: Op =
        found === null
          ? { op: 'create', path, data: JSON.stringify(terms) }
          : { op: 'setData', path, data: JSON.stringify(terms), version: found.stat.version }
      try {
        await this.#writer.commit([write, ...timerOps(path, version, duration, timer)], signal)
      } catch (error) {
        if (hasCode(error, 'BadVersion', 'NodeExists', 'NoNode')) continue
        throw error
      }
      this.#timers.start(path, version, duration)
      // Read the node back for its `mtime`. Start over if the lease has already been lost again.
      const node = await read(path)
      if (node === null || termsOf(node.data)?.holder !== terms.holder) continue
      state.version = Math.max(state.version, node.stat.version)
      return this.#lease(name, path, terms, node.stat, state)
    }
  }

  #lease(name: string, path: string, { holder, duration }: Terms, { mtime, version }: Stat, state: LeaseState): Lease {
    return {
      holder,
      until: mtime + duration,
      guard: () => ({ op: 'check', path, version }),
      renew: async () => {
        if (state.released) return null
        const renewed = await this.#obtain(name, duration, { holder }, state)
        if (renewed === null || !state.released) return renewed
        // The lease was released while this call was under way.
        await renewed.release()
        return null
      },
      release: async () => {
        state.released = true
        try {
          // Empty the node instead of deleting it, so that its version keeps increasing. Otherwise
          // the guard of an old lease could match again.
          const empty = () => this.#writer.commit([{ op: 'setData', path, data: null, version: state.version }])
          await inKnownSession(this.#context, 'other', empty)
        } catch (error) {
          if (!hasCode(error, 'BadVersion')) throw error
        }
      },
    }
  }
}

function termsOf(data: Uint8Array | null): Terms | null {
  const terms = fromJson(data) as Partial<Terms> | null | undefined
  const whole = typeof terms?.holder === 'string' && typeof terms.duration === 'number'
  return whole ? (terms as Terms) : null
}
