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
}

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

export function errorData(error: unknown): ErrorData {
  if (error instanceof KeeperError) return { code: error.code, message: error.message, path: error.path }
  return { code: 'WorkerFailed', message: `The replica's worker failed: ${String(error)}`, path: undefined }
}
