import { hasCode, KeeperError } from '../base/errors.ts'
import { Outdated } from '../base/version.ts'

/** Returns the error for a call that its session fails. */
export const sessionError = (...[code, message, details]: ConstructorParameters<typeof KeeperError>): KeeperError =>
  code === 'UpdateNeeded' ? new Outdated(message, details) : new KeeperError(code, message, details)

/** Appends to the reason of a failed call why the page has no connection, if that is known. */
export const withWhy = (reason: string, why: string | undefined): string => (why ? `${reason}. ${why}` : reason)

/**
 * True if the error means that the session was closed, by its owner or for an update. A failed
 * download of a lazy chunk also has the code `UpdateNeeded`, but leaves the session alive.
 */
export const isClosedError = (error: unknown): error is KeeperError =>
  hasCode(error, 'Closed') || error instanceof Outdated
