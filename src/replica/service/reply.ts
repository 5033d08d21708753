import { type ErrorCode, KeeperError } from '../../base/errors.ts'

/**
 * The result of an RPC call from a page to its worker, as plain data. A thrown error would lose its
 * class and code between the threads.
 */
export type Reply<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: ErrorData }

export interface ErrorData {
  readonly code: ErrorCode
  readonly message: string
  readonly path: string | undefined
  readonly thrown: ThrownData
}

/** An error as the worker has thrown it. Not every browser copies a stack between threads. */
export interface ThrownData {
  readonly name: string
  readonly message: string
  readonly stack: string | undefined
  readonly cause: ThrownData | undefined
}

/** The length at which a chain of causes is cut, because it may be a cycle. */
const CAUSES_MAX = 5

/** The functions of `Service`, as another thread sees them. */
export type Answering<Service> = {
  readonly [K in keyof Service]: Service[K] extends (...args: infer A) => Promise<infer T>
    ? (...args: A) => Promise<Reply<T>>
    : never
}

/** Wraps `service` so that each call resolves with a Reply, whether it returns or throws. */
export const answering = <Service extends object>(service: Service): Answering<Service> =>
  new Proxy(service, {
    get:
      (_, name) =>
      (...args: unknown[]) =>
        reply(() => (service[name as keyof Service] as (...args: unknown[]) => Promise<unknown>)(...args)),
  }) as never

/** Runs `act` synchronously, and wraps its result or error. */
async function reply<T>(act: () => Promise<T>): Promise<Reply<T>> {
  try {
    return { ok: true, value: await act() }
  } catch (error) {
    return { ok: false, error: errorData(error) }
  }
}

export function thrownData(error: unknown, causesLeft: number = CAUSES_MAX): ThrownData {
  if (!(error instanceof Error)) return { name: 'Error', message: String(error), stack: undefined, cause: undefined }
  const cause = error.cause === undefined || causesLeft === 0 ? undefined : thrownData(error.cause, causesLeft - 1)
  return { name: error.name, message: error.message, stack: error.stack, cause }
}

export function errorData(error: unknown): ErrorData {
  const thrown = thrownData(error)
  if (error instanceof KeeperError) return { code: error.code, message: error.message, path: error.path, thrown }
  return { code: 'WorkerFailed', message: `The replica's worker failed: ${String(error)}`, path: undefined, thrown }
}

/** Restores an error on the page, with the stack that it had in the worker. */
export function restoreThrown({ name, message, stack, cause }: ThrownData): Error {
  const error = new Error(message, cause && { cause: restoreThrown(cause) })
  error.name = name
  error.stack = stack ?? `${name}: ${message}`
  return error
}

/** Returns the page's `KeeperError` for an error of the worker, which becomes its `cause`. */
export const restoreError = ({ code, message, path, thrown }: ErrorData): KeeperError =>
  new KeeperError(code, message, { path, cause: restoreThrown(thrown) })
