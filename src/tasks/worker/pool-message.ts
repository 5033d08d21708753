import type { Op } from '../../client/api.ts'
import type { FencingToken } from '../../recipes/hold.ts'
import type { TaskFailure } from '../records/task-record.ts'
import type { RunEnd } from '../task-error.ts'
import type { Items } from './run-items.ts'

/** How many lines of the log are kept, and how many characters of each. */
export const LOG_LINES = 50
export const LOG_LINE = 300
export const PROGRESS_DROPPED =
  'a progress value of more than 4 KiB was dropped: report less, or put it into the result'
/** A page and each of its Web Workers keep the `shared` of so many jobs. */
export const SHARED_KEPT = 4

/** What a run needs of its job. */
export interface PoolJob {
  /** Names the job's `shared`, which is only sent to a Web Worker that does not have it. */
  readonly key: string
  readonly shared?: { readonly value: unknown }
  /** The key of a `shared` that is not needed any more. */
  readonly forget?: string | undefined
  readonly index: number
  /** Replaces `input`, and makes the output a list. */
  readonly items?: Items | undefined
}

/** Messages of a page to a Web Worker of its pool, which has one run at a time. */
export type ToPool =
  | {
      readonly kind: 'run'
      readonly name: string
      readonly input: unknown
      readonly id: string
      readonly attempt: number
      /** Missing if the page has an earlier build, which expects values as they are. */
      readonly worker?: string
      /** True: the page accepts `files` with a result. Missing if it has an earlier build. */
      readonly takesFiles?: true
      /** True: the page answers `after`. */
      readonly knowsAfter?: true
      readonly token: FencingToken
      readonly checkpoint: unknown
      readonly job?: PoolJob | undefined
    }
  | { readonly kind: 'abort'; readonly code: RunEnd; readonly message: string }
  /** The answer to `save` or `after`. */
  | { readonly kind: 'saved'; readonly call: number; readonly failure: TaskFailure | null; readonly value?: unknown }

/**
 * `isText`: `toPageText` has written the value. Web Workers of earlier builds post the value
 * itself.
 */
interface MayBeText {
  readonly isText?: boolean
}

/**
 * Messages of the Web Worker to its page. `ready` comes first, and once. `tellsEnd`: a Web Worker
 * that closes itself says so by `closes`, for the page gets no event then. Those of earlier builds
 * do not.
 */
export type FromPool =
  | {
      readonly kind: 'ready'
      readonly names: readonly string[]
      readonly tellsEnd?: boolean
      readonly knowsJobs?: boolean
    }
  | { readonly kind: 'after'; readonly call: number }
  | { readonly kind: 'closes' }
  | ({ readonly kind: 'progress'; readonly value: unknown } & MayBeText)
  | { readonly kind: 'log'; readonly line: string }
  | ({ readonly kind: 'save'; readonly call: number; readonly state: unknown } & MayBeText)
  | ({
      readonly kind: 'done'
      readonly output: unknown
      readonly also: readonly Op[]
      /** The Blobs and bytes of the output. Its text refers to them by number. */
      readonly files?: readonly unknown[]
      /** The item that has ended a batch. */
      readonly failed?: PoolFailure & { readonly checkpoint: unknown }
    } & MayBeText)
  | ({ readonly kind: 'failed' } & PoolFailure)

export interface PoolFailure {
  readonly failure: TaskFailure
  readonly isFinal?: boolean
}

/** What is needed of the global scope of a Web Worker. */
export interface PoolScope {
  postMessage(message: FromPool): void
  close(): void
  readonly performance: { now(): number }
  setTimeout(act: () => void, ms: number): unknown
  addEventListener(type: 'unhandledrejection', listener: (event: { readonly reason: unknown }) => void): void
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
}
