// The postMessage protocol between a page and the Web Workers that run its task handlers (the
// *pool*). After a deployment, an open page may load a module of another version. So each side
// checks the other's `version`, and that field of `ready` and `run` must never change.
import type { Op } from '../../client/api.ts'
import type { FencingToken } from '../../recipes/hold.ts'
import { textOf } from '../../task-model/records/failure.ts'
import type { TaskFailure } from '../../task-model/records/task-record.ts'
import type { RunEnd } from '../../task-model/task-error.ts'
import type { FilePaths } from '../../task-model/values/binary.ts'
import type { FailedItem, ItemOutput, Items } from '../run-items.ts'

/** The number of log lines that are kept for a task, and the maximum length of each. */
export const LOG_LINES = 50
export const LOG_LINE = 300
export const PROGRESS_DROPPED =
  'a progress value of more than 4 KiB was dropped: report less, or put it into the result'

/** Returns the log with a further line, within those limits. */
export const withLine = (log: readonly string[], line: unknown): readonly string[] =>
  [...log, textOf(line).slice(0, LOG_LINE).toWellFormed()].slice(-LOG_LINES)

/**
 * The job data for a run whose task is part of a *job* (`queue.map`), which runs one handler over
 * many items. `shared` is the common input of all items, and `index` the position of this item.
 */
export interface PoolJob {
  /**
   * The cache key of the job's `shared` value, which is sent only if the Web Worker does not have
   * it.
   */
  readonly key: string
  readonly shared?: { readonly value: unknown }
  readonly index: number
  /** Set if the run covers a batch of items, which replaces `input`. */
  readonly items?: Items | undefined
}

/** A setup of a run's job and handler that must reject with this failure instead of loading. */
export interface FailedSetup {
  readonly key: string
  readonly failure: TaskFailure
}

/** Messages from a page to one of its Web Workers, which runs one task at a time. */
export type ToPool =
  | {
      readonly kind: 'run'
      readonly version: number
      readonly name: string
      readonly input: unknown
      readonly id: string
      readonly attempt: number
      /** The id of the queue's worker in the page, for which this Web Worker runs the task. */
      readonly worker: string
      readonly token: FencingToken
      readonly checkpoint: unknown
      readonly meta?: unknown
      readonly job?: PoolJob | undefined
      readonly paths?: FilePaths
      /** The page remembers these, because a Web Worker may not survive a failed load. */
      readonly failedSetups?: readonly FailedSetup[] | undefined
    }
  | { readonly kind: 'forget'; readonly job: string }
  | { readonly kind: 'abort'; readonly code: RunEnd; readonly message: string }
  | Answer

/** Answers the Web Worker's request `save` or `after` that has this `call` number. */
interface Answer {
  readonly kind: 'saved'
  readonly call: number
  readonly failure: TaskFailure | null
  readonly value?: unknown
  /** The `results` field of each error in `value`, which postMessage would drop. */
  readonly partial?: readonly unknown[] | undefined
  readonly paths?: FilePaths
}

/** Messages from a Web Worker to its page. `ready` is sent first, and only once. */
export type FromPool =
  | {
      readonly kind: 'ready'
      readonly names: readonly string[]
      readonly version: number
    }
  /** Further results of a batch. The next item begins now. */
  | { readonly kind: 'items'; readonly results: readonly ItemOutput[] }
  /** The position of the running item in an untimed batch. Undefined if later items start unreported. */
  | { readonly kind: 'running'; readonly at: number | undefined }
  /** A wait in `context.setup` begins or ends. `limit` is in milliseconds. */
  | { readonly kind: 'setupBegins'; readonly wait: number; readonly limit: number; readonly key?: string }
  | { readonly kind: 'setupEnds'; readonly wait: number }
  | { readonly kind: 'after'; readonly call: number }
  | { readonly kind: 'closes' }
  | { readonly kind: 'progress'; readonly value: unknown }
  | { readonly kind: 'log'; readonly line: string }
  | { readonly kind: 'save'; readonly call: number; readonly state: unknown }
  | {
      readonly kind: 'done'
      readonly output: unknown
      /** Operations to commit in the same transaction as the result. */
      readonly also: readonly Op[]
      /** The binary values of the output. The encoded `output` refers to them by number. */
      readonly files?: readonly unknown[]
      /** The results of a batch that no `items` message has had. */
      readonly results?: readonly ItemOutput[]
      /** Set if a failing item ended the batch. */
      readonly failed?: PoolFailure & Omit<FailedItem, 'error'>
      readonly paths?: FilePaths
    }
  | ({ readonly kind: 'failed' } & PoolFailure)

export interface PoolFailure {
  readonly failure: TaskFailure
  /** True if the task must not be retried. */
  readonly isFinal?: boolean
  /** True if WebAssembly has thrown the error. The failure's name does not prove that. */
  readonly isTrap?: boolean
  /** Set if the handler has passed on the error of a setup: that setup's key, or ''. */
  readonly setup?: string
}

/**
 * The name of the global under which a child process in Node has its PoolScope. A global
 * `postMessage` would make libraries mistake that process for a Web Worker.
 */
export const PROCESS_SCOPE = 'tabkeeper:scope'

/** The parts of a Web Worker's global scope that are used. */
export interface PoolScope {
  postMessage(message: FromPool): void
  /** Resolves when all messages have left. Omitted if `postMessage` sends them immediately. */
  flushMessages?(): Promise<void>
  close(): void
  /** Only Node has this. */
  readonly process?: { readonly env?: { readonly NODE_ENV?: string } }
  readonly performance: { now(): number }
  setTimeout(act: () => void, ms: number): unknown
  clearTimeout(timer: unknown): void
  addEventListener(type: 'unhandledrejection', listener: (event: { readonly reason: unknown }) => void): void
  addEventListener(type: 'error', listener: () => void): void
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
}
