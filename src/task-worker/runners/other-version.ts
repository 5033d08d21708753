import { VERSION } from '../../base/build.ts'
import { KeeperError } from '../../base/errors.ts'

/** True if the other side has announced a higher version. One that announces none is older. */
export const isNewer = (version: unknown): boolean => typeof version === 'number' && version > VERSION

/**
 * Returns the error for a counterpart with another version: `UpdateNeeded` if this side is older,
 * and otherwise `Incompatible`. `self` and `other` name the two sides in the message.
 */
export function versionError(version: unknown, self: string, other: string): KeeperError {
  const message = (older: string, newer: string): string =>
    `Reload or update ${older}: it runs an older version of Tabkeeper than ${newer}.`
  return isNewer(version)
    ? new KeeperError('UpdateNeeded', message(self, other))
    : new KeeperError('Incompatible', message(other, self))
}
