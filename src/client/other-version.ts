// The messages of a client whose member or gateway has another version.
import { VERSION } from '../base/build.ts'

export const newerServer = (version: number): string =>
  `The member or gateway that serves this client runs a newer release (version ${version}, and this one has ${VERSION}). Reload this page, or update this program.`

export const OLDER_SERVER =
  'The member or gateway that serves this client runs an older release. Reload that page, or update that program.'
