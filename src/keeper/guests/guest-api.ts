import type { AnyTasks, Handlers, TaskMap } from '../../tasks/task-types.ts'
import type { HandlerModule } from '../../tasks/worker/pool-worker.ts'
import type { KeeperOpenOptions } from '../api.ts'
import { guestsChunk } from '../lazy.ts'

export interface WorkForOptions extends Pick<KeeperOpenOptions, 'iceServers' | 'iceTransportPolicy'> {
  /** How many tasks this page runs at a time: 1 to 16, default 1. The link may allow fewer. */
  readonly slots?: number
  /** A name of up to 64 characters, which members see. */
  readonly device?: string
  /** Replaces the link's signaling servers. It is needed if the link has none. */
  readonly signaling?: readonly string[] | (() => readonly string[] | Promise<readonly string[]>)
  /** Ends the wait for a member with `Aborted`, and afterwards the work, as `close` does. */
  readonly signal?: AbortSignal
  /**
   * Called when this page waits or a handler fails. `NoPath`: a member has answered, but WebRTC
   * finds no way to it, so both need a TURN server. Default: the message goes to the console.
   */
  readonly onNotice?: (notice: {
    readonly code: 'LinkFailed' | 'NoPath' | 'TaskFailed' | 'Over'
    readonly message: string
  }) => void
}

/** A page that works for an ensemble as a guest. */
export interface Guest extends AsyncDisposable {
  /** How many results it has sent. */
  readonly done: number
  /** False while it looks for a serving page. */
  readonly connected: boolean
  /** Resolves with the reason when it has stopped permanently. */
  readonly ended: Promise<'closed' | 'revoked' | 'expired'>
  /** Aborts the running handlers, whose tasks go to others. Idempotent. */
  close(): Promise<void>
}

/**
 * Runs tasks for the ensemble that has made this link, without joining it. `link` is any text or
 * address with a worker's invitation. `handlers` are those of `queue.worker`, in the page or in Web
 * Workers. They get inputs and a job's `shared`, and return JSON values, Blobs and bytes.
 *
 * Resolves when a member serves this page, and moves to another one when that is gone. Rejects with
 * `BadArguments`, `NoAuth` (the link has expired), `Unsupported` (no WebRTC), `WorkerFailed` or
 * `Aborted`. If no member answers, as after a revocation, it waits, and a notice says so.
 *
 * @example
 * const guest = await workFor(location.href, { render: (frame) => draw(frame) }, { slots: 2 })
 */
export const workFor = async <M extends TaskMap<M> = AnyTasks>(
  link: string | URL,
  handlers: Handlers<NoInfer<M>> | HandlerModule,
  options?: WorkForOptions,
): Promise<Guest> => (await guestsChunk()).startGuest(link, handlers, options)
