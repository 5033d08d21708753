// Tells the application which secret is valid after a change of the secret has failed.
import { KeeperError } from '../../base/errors.ts'
import { isOutOfSpace } from '../../storage/room.ts'
import type { SecretChange } from './stored-changes.ts'

/** Returns how to continue, given what this browser has stored of the change, if anything. */
export function adviceFor(change: SecretChange | undefined): string {
  if (change === undefined) return 'The old secret is still valid, and the new one is not.'
  if (change.needs === undefined) return 'Open with the new secret, or with openGroup, to finish the change.'
  return 'The old secret is still valid. To finish the change, call changeSecret again, or open with the new secret.'
}

/** Returns the error with that advice in its message. WrongSecret means that neither secret is valid. */
export function withAdvice(error: unknown, change: SecretChange | undefined): unknown {
  const advice = adviceFor(change)
  if (!(error instanceof KeeperError) || error.code === 'WrongSecret' || error.message.endsWith(advice)) return error
  const code = isOutOfSpace(error) ? 'QuotaExceeded' : error.code
  const { path, cause } = error
  return new KeeperError(code, `${error.message.replace(/\.$/, '')}. ${advice}`, { path, cause })
}
