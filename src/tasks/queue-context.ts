import type { PreparedListener } from '../base/prepared-change.ts'
import type { FileKeeper } from '../files/api.ts'
import type { RecipeContext } from '../recipes/context.ts'
import type { NodeData } from '../recipes/nodes.ts'
import type { GuestNetwork } from './guests/guest-types.ts'

/** `frozen`: the browser may stop the page's code at any moment, and may never let it go on. */
export type PageState = 'visible' | 'hidden' | 'frozen'

/** Whether the page is visible, as the browser reports it. */
export interface PageLifecycle {
  readonly state: PageState
  onChange(listener: () => void, options: { readonly signal: AbortSignal }): void
}

/** What a queue needs of the page or server that it runs in. */
export interface QueueContext extends RecipeContext {
  /**
   * This device's wall clock. It gives milliseconds since 1970, as the leader's clock does for the
   * times in a Stat. `clock` cannot be compared with them, because it is monotonic.
   */
  readonly wallTime: () => number
  /**
   * Stores the files of tasks. Missing where there is no store, as with a client of ZooKeeper
   * servers.
   */
  readonly files?: FileKeeper
  /** Missing where no guest can come. Rejects with Unsupported. */
  readonly guestNetwork?: () => Promise<GuestNetwork>
  /** The name that the application has given this device. */
  readonly device?: string | undefined
  /** True if the client may be served by ZooKeeper servers, which do not repeat a lost reply. */
  readonly isOnZooKeeper?: boolean
  /** Missing where there is no page. */
  readonly page?: PageLifecycle
  /**
   * Calls `act` in a later task of the event loop, without a timer, because hidden pages throttle
   * timers. Where it is missing, a microtask is used.
   */
  readonly nextTurn?: (act: () => void) => void
}

/** A node as `getData` and `getChildren` read it. */
export interface AppliedNode extends NodeData {
  readonly children: Iterable<string>
}

/** What to do when a watch does not report all changes. A leader reports them all. */
export interface WatchHandlers {
  readonly signal: AbortSignal
  /** Changes may be missing: the queues must be read again. */
  readonly missed: () => void
  /** No changes come any more. */
  readonly failed: (error: unknown) => void
}

/** What a dispatcher needs besides. */
export interface DispatcherContext extends QueueContext {
  /**
   * Calls the listener with the changes below a path, in their order. In the process of the
   * ensemble's leader they come as the leader prepares them, and `client` must be a session with
   * that same replica. Elsewhere they come when they are committed: see `watchQueues`.
   */
  readonly followPrepared: (below: string, listener: PreparedListener, handlers: WatchHandlers) => void | Promise<void>
  /**
   * Only in the leader's process: a node as its replica has applied it; null if there is none. That
   * takes a thousandth of a request's time.
   */
  readonly nodeAt?: (path: string) => AppliedNode | null
}
