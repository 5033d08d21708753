import type { FramePipe } from '../../base/frame-pipe.ts'
import type { Labels } from '../names.ts'

/** The terms of a guest's link. See `Keeper.invitation`. */
export interface GuestTerms {
  /** The queue whose tasks guests get. */
  readonly queue: string
  /** The names of these tasks. A guest can come to see every input of them, and no other data. */
  readonly tasks: readonly string[]
  /** Milliseconds after which the link ends, also for guests that are connected. Default: never. */
  readonly expires?: number
  /**
   * How many tasks the link's guests may run at a time, at each serving page: 1 to 1024, default 64.
   * One guest gets at most 16.
   */
  readonly slots?: number
  /** Milliseconds after which a guest that still holds a task is dropped. Default: 300 000. */
  readonly timeout?: number
  /** The guests' labels, for `requires`. They also have `guest: true`. */
  readonly labels?: Labels
}

/** A result of a guest, before it is stored. */
export interface GuestResult {
  readonly name: string
  // biome-ignore lint/suspicious/noExplicitAny: a check may take it for what the author knows it to be
  readonly input: any
  /** JSON values, Blobs and bytes of any shape: a guest may send anything. */
  // biome-ignore lint/suspicious/noExplicitAny: as above
  readonly result: any
  /** The `shared` of the task's job, if it has one. */
  // biome-ignore lint/suspicious/noExplicitAny: as above
  readonly shared: any
  /** The id of the guest's link, and its labels. */
  readonly link: string
  readonly labels: Labels
}

export interface ServeGuestsOptions {
  /**
   * Decides whether a result is stored. If it returns a falsy value or throws, the guest is dropped,
   * and the task goes to another worker without using a retry. Default: every result is believed.
   */
  readonly check?: (result: GuestResult) => boolean | PromiseLike<boolean>
  /** The largest result with its files, in bytes; default 16 MiB. Its JSON may have 1 MiB. */
  readonly resultBytesMax?: number
  /** Ends the service, as `close` does. */
  readonly signal?: AbortSignal
}

/** What a serving page reports of a guest, about once a second. */
export interface GuestInfo {
  /** A new connection of the same guest has another id. */
  readonly id: string
  readonly link: string
  /** The name that the guest has given itself, or null. Do not trust it. */
  readonly device: string | null
  readonly slots: number
  /** The numbers of results that were accepted and refused, and of tasks in which it has thrown. */
  readonly done: number
  readonly refused: number
  readonly failed: number
  /** Why it is gone. Null: it is connected. A page reports the last 20 that are gone. */
  readonly ended: string | null
}

/** How guests reach a page. */
export interface GuestNetwork {
  /** A link is valid only in the ensemble that has made it, and not in one under a new secret. */
  readonly ensemble: string
  /** Accepts the guests of this link until the signal aborts. */
  listen(
    link: { readonly id: string; readonly key: string },
    accept: (pipe: FramePipe) => void,
    signal: AbortSignal,
  ): void
}
