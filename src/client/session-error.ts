import { hasCode, KeeperError } from '../base/errors.ts'

/**
 * Returns the error for a call that a session fails. A session that ends with `UpdateNeeded` is
 * closed, so that error has the cause `Closed`. A failed download of a lazy chunk has the same code
 * without that cause, and leaves the session alive.
 */
export function sessionError(...[code, message, details]: ConstructorParameters<typeof KeeperError>): KeeperError {
  if (code !== 'UpdateNeeded') return new KeeperError(code, message, details)
  return new KeeperError(code, message, { ...details, cause: new KeeperError('Closed') })
}

/** True if the error means that the session was closed, by its owner or for an update. */
export const isClosedError = (error: unknown): error is KeeperError =>
  hasCode(error, 'Closed') || (hasCode(error, 'UpdateNeeded') && hasCode(error.cause, 'Closed'))
