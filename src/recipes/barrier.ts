// A barrier is closed while its `gate` node exists. A double barrier stores the number of its
// latest round in the node `rounds`. Each round is a child `round-<number>`, with one ephemeral
// child for each page that has entered. Until a round starts, its data is the number of members.
//
// Imported helpers: `untilAnswered` retries a step after a lost connection. `untilTrue` repeats a
// check whenever its watch fires. `settleOutcome` is a `sync`, after which reads show all earlier
// writes. `waitSignal` merges `timeout` and `signal` into one signal. `pinSession` binds a context
// to the current session, so that calls fail when it ends.

import { fromUtf8 } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import { hasCode } from '../base/errors.ts'
import { Opaque } from '../base/opaque.ts'
import type { Zxid } from '../base/zxid.ts'
import { abortError } from '../client/abort.ts'
import type { Op, ZnodeClient } from '../client/api.ts'
import { refuse } from '../client/arguments.ts'
import { pinSession } from '../client/retrying/across-sessions.ts'
import { inKnownSession, repeatable } from '../client/retrying/after-stop.ts'
import { startInTurn } from '../client/retrying/call-order.ts'
import { nonce, type RecipeContext } from '../client/retrying/context.ts'
import { untilGone, untilTrue, type Watch } from '../client/retrying/node-change.ts'
import {
  childrenOf,
  dataOrNull,
  deleteEphemeral,
  deleteIfCreated,
  deleteNode,
  ensureNode,
  findCreated,
} from '../client/retrying/nodes.ts'
import { settleOutcome, untilAnswered } from '../client/retrying/retry.ts'
import { checkWhole } from './arguments.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'
import { fromJson } from './json.ts'
import { toNodeName } from './node-name.ts'

export const BARRIERS_ROOT = '/tk/barriers'

/**
 * A barrier that blocks pages from `close` until `open`. Pages that were waiting when it opened
 * continue, even if it is closed again immediately. Get one from `keeper.barrier`. Curator:
 * DistributedBarrier.
 *
 * A keeper's calls on one barrier take effect in their order, even on separate objects.
 */
export class Barrier extends Opaque {
  readonly #context: RecipeContext
  readonly #path: string

  /** @internal */
  constructor(context: RecipeContext, name: string) {
    super()
    this.#context = context
    this.#path = `${BARRIERS_ROOT}/${toNodeName('name', name)}/gate`
  }

  /** Closes the barrier. Idempotent. */
  async close(): Promise<void> {
    await this.#change(ensureNode)
  }

  /** Opens the barrier, which releases all waiting pages. Idempotent. */
  open(): Promise<void> {
    return this.#change(deleteNode)
  }

  #change(write: (client: ZnodeClient, path: string) => Promise<void>): Promise<void> {
    const change = (): Promise<void> => {
      const { client } = this.#context
      return startInTurn(this.#context, this.#path, () => write(client, this.#path))
    }
    return repeatable(this.#context, change, 'write')
  }

  /**
   * Resolves when the barrier is open, or has been open at any time since the call.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted`, `SessionExpired` or `Closed`.
   */
  async wait(options: WaitOptions = {}): Promise<void> {
    using wait = waitSignal(this.#context.clock, options)
    wait.signal.throwIfAborted()
    // The creation zxid of the gate that this wait saw first. A different one means that the
    // barrier was opened and closed again in between.
    let closedAt: Zxid | null = null
    const isOpen = async (session: RecipeContext, watch: Watch): Promise<boolean> => {
      // The read must not overtake this session's earlier calls of `close` and `open`. Later calls
      // need not wait for its reply, so the turn ends when it is sent.
      const send = async () => ({ reply: dataOrNull(session.client, this.#path, { watch }) })
      const node = await (await startInTurn(session, this.#path, send)).reply
      closedAt ??= node?.stat.czxid ?? null
      return node === null || node.stat.czxid !== closedAt
    }
    await repeatable(this.#context, () => {
      const session = pinSession(this.#context)
      return untilTrue(session.client, (watch) => isOpen(session, watch), wait.signal)
    })
  }
}

/** This page's participation in one round of a {@link DoubleBarrier}. */
export interface Attendance {
  /** The number of the round, starting at 1. Numbers may be skipped. */
  readonly round: number
  /**
   * Leaves the round. Resolves when all other pages have left too, or their sessions have ended.
   * Idempotent.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted`, `SessionExpired` or `Closed`. This page
   * leaves the round even then.
   */
  leave(options?: WaitOptions): Promise<void>
}

/**
 * Lets pages start and finish something together. A round starts when `members` pages have entered,
 * and ends when all of them have left. Additional pages wait for the next round. Get one from
 * `keeper.doubleBarrier`. Curator: DistributedDoubleBarrier.
 */
export class DoubleBarrier extends Opaque {
  readonly #context: RecipeContext
  readonly #name: string
  readonly #path: string
  readonly #members: number

  /** @internal */
  constructor(context: RecipeContext, name: string, members: number) {
    super()
    checkWhole(members, 'members', 1)
    this.#context = context
    this.#name = name
    this.#members = members
    this.#path = `${BARRIERS_ROOT}/${toNodeName('name', name)}/rounds`
  }

  /**
   * Enters the next round, and resolves when it starts.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted`, `SessionExpired` or `Closed`. This page is
   * then removed from the round. `BadArguments` if pages with a different number of `members` are
   * waiting.
   */
  async enter(options: WaitOptions = {}): Promise<Attendance> {
    using wait = waitSignal(this.#context.clock, options)
    wait.signal.throwIfAborted()
    // Pin the session, because the page participates through an ephemeral node.
    const enter = () => new DoubleBarrier(pinSession(this.#context), this.#name, this.#members).#enter(wait.signal)
    const { round, own } = await inKnownSession(this.#context, 'other', enter, wait.signal)
    const leave = async (leaving: WaitOptions = {}): Promise<void> => {
      using limit = waitSignal(this.#context.clock, leaving)
      await repeatable(this.#context, () => this.#leave(round, own, limit.signal))
    }
    return { round: numberOf(round), leave }
  }

  /** Resolves with the paths of the round that has admitted this page, and of its node there. */
  async #enter(signal: AbortSignal): Promise<{ readonly round: string; readonly own: string }> {
    const { client } = this.#context
    for (;;) {
      const { round, own } = await this.#join(signal)
      let isAdmitted = false
      // `#begin` writes into the round's node, so its version shows whether the round has begun.
      const hasBegun = async (watch: Watch): Promise<boolean> => {
        const { data, stat } = await client.getData(round, { watch })
        isAdmitted = admits(data, own)
        return stat.version > 0
      }
      try {
        await this.#begin(round, signal)
        await untilTrue(client, hasBegun, signal)
        if (isAdmitted) return { round, own }
        // The round began without this page, so try the next one.
        await deleteEphemeral(client, own, signal)
      } catch (error) {
        deleteEphemeral(client, own).catch(swallow())
        throw error
      }
    }
  }

  /**
   * Creates this page's node in the round that has not started yet. If the round starts meanwhile,
   * the transaction fails and the page tries the next one.
   */
  async #join(signal: AbortSignal): Promise<{ readonly round: string; readonly own: string }> {
    const { client, random } = this.#context
    const name = nonce(random)
    for (;;) {
      const round = await this.#openRound(signal)
      const own = `${round}/${name}`
      const enter: readonly Op[] = [
        { op: 'check', path: round, version: 0 },
        { op: 'create', path: own, mode: 'ephemeral' },
      ]
      try {
        await client.multi(enter, { signal })
        return { round, own }
      } catch (error) {
        // The round has started, or was deleted after all pages had left.
        if (hasCode(error, 'BadVersion', 'NoNode')) continue
        if (signal.aborted) {
          deleteIfCreated(client, round, name)
          throw abortError(signal)
        }
        if (!hasCode(error, 'ConnectionLoss')) throw error
      }
      // The reply was lost. If the node exists, this page has joined, even if the round has since
      // started.
      if ((await findCreated(client, round, name, signal)) !== null) return { round, own }
    }
  }

  /**
   * Returns the path of the latest round if it has not started, and otherwise creates a new one.
   * Rounds are container nodes, which are deleted when all pages have left. Their numbers are never
   * reused.
   */
  async #openRound(signal: AbortSignal): Promise<string> {
    const { client } = this.#context
    for (;;) {
      await ensureNode(client, this.#path, 'persistent', signal)
      await settleOutcome(client, this.#path, signal)
      const { data, stat } = await untilAnswered(client, (call) => client.getData(this.#path, call), signal)
      const last = Number(fromJson(data) ?? 0)
      const path = `${this.#path}/round-${last}`
      const node = last === 0 ? null : await untilAnswered(client, (call) => dataOrNull(client, path, call), signal)
      // Version 0 means that the round has not started.
      const isOpen = node?.stat.version === 0
      if (isOpen) {
        // STORED(0.9): A round has no data before it starts.
        const members = fromJson(node.data) ?? this.#members
        if (members === this.#members) return path
        if (node.stat.numChildren > 0) {
          const reason = `of "${this.#name}" are ${String(members)} while pages wait at it, not ${this.#members}`
          throw refuse('members', `${reason}: pass the same number on all pages`)
        }
      }
      const next = `${this.#path}/round-${last + 1}`
      const open: readonly Op[] = [
        { op: 'setData', path: this.#path, data: String(last + 1), version: stat.version },
        { op: 'create', path: next, data: String(this.#members), mode: 'container' },
        // No page may enter the empty round for another number, because it would wait there alone.
        ...(isOpen ? [{ op: 'delete', path, version: 0 } as const] : []),
      ]
      try {
        await untilAnswered(client, (call) => client.multi(open, call), signal)
        return next
      } catch (error) {
        // Another page has opened this round, or this one has and the reply was lost. Or the empty
        // round has changed.
        if (!hasCode(error, 'BadVersion', 'NotEmpty', 'NoNode')) throw error
      }
    }
  }

  /**
   * Starts the round if enough pages have entered, by writing the names of the admitted ones into
   * its node. The transaction checks that their nodes still exist, because a page may be giving up.
   */
  async #begin(round: string, signal: AbortSignal): Promise<void> {
    const { client } = this.#context
    for (;;) {
      const entered = await childrenOf(client, round, signal)
      if (entered.length < this.#members) return
      const admitted = entered.slice(0, this.#members)
      const begin: readonly Op[] = [
        ...admitted.map((name): Op => ({ op: 'check', path: `${round}/${name}` })),
        { op: 'setData', path: round, data: admitted.join(), version: 0 },
      ]
      try {
        await untilAnswered(client, (call) => client.multi(begin, call), signal)
        return
      } catch (error) {
        // BadVersion: the round has already started. NoNode: a page has given up, so count again.
        if (hasCode(error, 'BadVersion')) return
        if (!hasCode(error, 'NoNode')) throw error
      }
    }
  }

  /**
   * Leaves the round, and waits until all others have left. The page whose node sorts first keeps
   * its node until it is the only one, and meanwhile watches the last node. Every other page
   * deletes its node, and watches the first one. So a page that leaves wakes at most one other, and
   * only the final deletion wakes them all. Curator and ZooKeeper's recipe do the same.
   */
  async #leave(round: string, own: string, signal: AbortSignal): Promise<void> {
    const { client } = this.#context
    try {
      for (;;) {
        const entered = [...(await childrenOf(client, round, signal))].sort().map((name) => `${round}/${name}`)
        const others = entered.filter((path) => path !== own)
        const [first] = entered
        const last = others.at(-1)
        if (first === undefined || last === undefined) break
        if (first !== own) await deleteEphemeral(client, own, signal)
        await untilGone(client, first === own ? last : first, signal)
      }
      await deleteEphemeral(client, own, signal)
    } catch (error) {
      deleteEphemeral(client, own).catch(swallow())
      throw error
    }
  }
}

/**
 * True if the round's data lists the node `own` as admitted.
 *
 * STORED(0.3): A round has the word `begun` instead of a list, which admits everyone.
 */
function admits(data: Uint8Array | null, own: string): boolean {
  const names = data === null ? '' : fromUtf8(data)
  return names === 'begun' || names.split(',').some((name) => own.endsWith(`/${name}`))
}

const numberOf = (round: string): number => Number(round.slice(round.lastIndexOf('-') + 1))
