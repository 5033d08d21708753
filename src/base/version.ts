// The errors of the version rule: of two sides with different values of `VERSION`, the lower ends.
import { VERSION } from './build.ts'
import { KeeperError } from './errors.ts'

const REMEDY = 'Reload this page, or update this program.'

/** An `UpdateNeeded` error that no retry cures, unlike that of a script which could not be loaded. */
export class Outdated extends KeeperError {
  constructor(message?: string, details?: ConstructorParameters<typeof KeeperError>[2]) {
    super('UpdateNeeded', message, details)
  }
}

/** Returns the error of a member that has heard a member with this higher version. */
export const newerMember = (version: number): Outdated =>
  new Outdated(`Another member runs a newer release (version ${version}, and this one has ${VERSION}). ${REMEDY}`)

/** Returns the error for data that was stored with a higher version than `known`. */
export const newerData = (version: number, known: number = VERSION): Outdated =>
  new Outdated(`The data needs a newer release (version ${version}, and this one has ${known}). ${REMEDY}`)
