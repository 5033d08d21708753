// Imported helpers: `NamedEphemeral` is an ephemeral node that one session's users share by
// reference counting; its `createWhenFree` waits until no other session has a node at the path.
// `acrossSessions` runs a function, and runs it again in the next session if its session expires. A
// keeper is the page's connection to the ensemble, which opens these sessions.

import { swallow } from '../base/debug.ts'
import { KeeperError } from '../base/errors.ts'
import { abortError } from '../client/abort.ts'
import type { Data } from '../client/api.ts'
import { acrossSessions, pinSession } from '../client/retrying/across-sessions.ts'
import { inKnownSession } from '../client/retrying/after-stop.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { untilChange } from '../client/retrying/node-change.ts'
import { dataOrNull } from '../client/retrying/nodes.ts'
import { checkWait, SIGNAL } from './arguments.ts'
import { NamedEphemeral, updateOwn } from './named-ephemeral.ts'
import { OwnData } from './own-data.ts'

/**
 * An ephemeral node that exists until `close`: each new session of the page creates it again. Get
 * one from `keeper.presence`. `await using` closes it.
 */
export interface Presence extends AsyncDisposable {
  /** The path of the node. */
  readonly path: string
  /**
   * Aborts when the node is no longer maintained: after `close`, when the caller's own signal
   * aborts, or when the keeper has ended. Its reason is the cause.
   */
  readonly signal: AbortSignal
  /**
   * Replaces the node's data, and resolves when it is written. If this session has no node at the
   * moment, the call does not wait, and the node is later created with this data. The latest call
   * wins, so calls need not be awaited one by one.
   */
  update(data: Data): Promise<void>
  /** Deletes the node, unless another `Presence` of this page still uses it. Idempotent. */
  close(): Promise<void>
}

interface PresenceTerms {
  /** False for a random path, for which no other page competes. */
  readonly isExclusive?: boolean
  /** The data is not written before this has resolved. */
  readonly ready?: Promise<unknown> | undefined
}

/**
 * Maintains an ephemeral node at `path`, and resolves when it exists. If another client deletes the
 * node, it is recreated.
 *
 * If another session has a node at the path, perhaps an earlier session of this page, the call
 * waits until that node is gone. It does not take that node over, because the node would disappear
 * with its session. If the node at the path is persistent, the call logs a warning and waits until
 * a client deletes it.
 */
export async function keepPresent(
  context: RecipeContext,
  path: string,
  data: Data,
  options: { readonly signal?: AbortSignal } = {},
  { isExclusive = true, ready }: PresenceTerms = {},
): Promise<Presence> {
  const { signal } = checkWait(options, SIGNAL)
  const own = OwnData.use(context.client, path)
  const start = (): Promise<Presence> => maintain(context, path, own, { signal, isExclusive })
  try {
    return await own.set(data, () => inKnownSession(context, 'other', start, signal), ready)
  } catch (error) {
    own.release()
    throw error
  }
}

async function maintain(
  context: RecipeContext,
  path: string,
  own: OwnData,
  options: { readonly signal: AbortSignal | undefined; readonly isExclusive: boolean },
): Promise<Presence> {
  const stop = new AbortController()
  const leave = (): void => stop.abort(options.signal && abortError(options.signal))
  options.signal?.addEventListener('abort', leave, { signal: stop.signal })
  if (options.signal?.aborted) leave()
  stop.signal.throwIfAborted()
  // `session.client` is fixed to the session that is live now. A later session has another client.
  const session = pinSession(context)
  let node = new NamedEphemeral(session.client, path, options)
  // Runs once in each session: creates the node if the session is new, then watches it and
  // recreates it whenever it is gone.
  const keep = async ({ client }: RecipeContext): Promise<void> => {
    if (client !== session.client) {
      node = new NamedEphemeral(client, path, options)
      await node.createWhenFree(own, stop.signal)
    }
    while (!stop.signal.aborted) {
      await untilChange(client, async (watch) => (await dataOrNull(client, path, { watch })) !== null, stop.signal)
      if (!(await node.isOurs(stop.signal))) await node.createWhenFree(own, stop.signal)
    }
  }
  try {
    await node.createWhenFree(own, stop.signal)
  } catch (error) {
    // The node may have been created anyway. Not awaited, because there may be no connection.
    node.release().catch(swallow())
    throw error
  }
  // `kept` resolves when the maintenance in the background has stopped.
  const kept = acrossSessions(context, keep, stop.signal).catch((error: unknown) => stop.abort(error))
  let closed: Promise<void> | null = null
  const close = (): Promise<void> => {
    stop.abort(new KeeperError('Closed'))
    closed ??= kept.then(() => node.release()).finally(() => own.release())
    return closed
  }
  const closeInBackground = (): void => void close().catch(swallow())
  if (stop.signal.aborted) closeInBackground()
  else stop.signal.addEventListener('abort', closeInBackground, { once: true })
  return {
    path,
    signal: stop.signal,
    async update(next) {
      stop.signal.throwIfAborted()
      // If another client has deleted the node, it is created again with this data.
      await own.set(next, (content) => updateOwn(context, { path, own }, content, stop.signal))
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
