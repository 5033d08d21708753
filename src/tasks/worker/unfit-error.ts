import { fromUtf8 } from '../../base/bytes.ts'
import { failureOf, isInstance } from '../records/failure.ts'
import type { TaskFailure } from '../records/task-record.ts'
import type { Value } from '../values/value.ts'

/**
 * Thrown in place of a handler's error if this page cannot do the task, whatever its input is worth
 * elsewhere. The worker gives the task back, and does not get it again.
 */
export class UnfitError extends Error {
  override readonly name = 'UnfitError'
  /** The page may be able to do it later: its code does not load now, for example. */
  readonly isForNow: boolean

  constructor(message: string, isForNow = false) {
    super(message)
    this.isForNow = isForNow
  }
}

/** The task is given back, and any worker may have it next, also this one. */
export class GivenBackError extends Error {}

/**
 * How browsers and bundlers say that a module that is imported while the page runs cannot be
 * loaded. Most often a new release has replaced it, or there is no network.
 */
const NOT_LOADED =
  /dynamically imported module|^Importing a module script failed|^Loading (CSS )?chunk \S+ failed|^Unable to preload CSS/

/**
 * The same for a wasm file, by browsers and Emscripten: it cannot be fetched, or the server has
 * answered with an error or a page of HTML.
 */
const WASM_NOT_LOADED =
  /fetching of the wasm failed|failed to load wasm binary|WebAssembly.*(HTTP status code|MIME type)|wasm.*(bad HTTP status|unsupported MIME type)|expected magic word.*found 3c/i

/** True if the Web Worker in which a handler has failed like this must not be used again. */
export const breaksWorker = ({ name, message, cause }: TaskFailure): boolean =>
  name === 'RuntimeError' ||
  name === 'UnhandledRejection' ||
  // Libraries such as ffmpeg.wasm pass a trap on as text.
  /^RuntimeError\b|^Aborted\(/.test(message) ||
  WASM_NOT_LOADED.test(message) ||
  (cause !== undefined && breaksWorker(cause))

/** The error as one of this page, and not of the task; else null. */
export function unfitOf(error: unknown, input: Value): UnfitError | null {
  if (isInstance(error, UnfitError)) return error
  const failure = failureOf(error)
  if (failure.name === 'NotOnThisDevice') return new UnfitError(failure.message || 'its handler has declined')
  return isLoadFailure(failure, input) ? new UnfitError(`its code could not be loaded: ${failure.message}`, true) : null
}

/**
 * Did the handler fail because a part of the page's code could not be loaded? Not if the task's
 * input has the address of that part.
 */
export function isLoadFailure({ name, message }: TaskFailure, input: Value): boolean {
  if (name !== 'ChunkLoadError' && !NOT_LOADED.test(message) && !WASM_NOT_LOADED.test(message)) return false
  const address = /\b(?:https?|blob|data):\S+/.exec(message)?.[0]
  return address === undefined || !fromUtf8(input.bytes).includes(address)
}
