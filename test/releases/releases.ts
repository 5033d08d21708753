// The released builds, by commit. scripts/previous-build.ts generates a folder for each of them:
//
// - page/        the library for a page
// - cli.js       the command `tabkeeper`
// - examples.md  the code blocks of the README and the guides
// - tasks.js     the client, the task queue and its files, for the simulator (the previous release
// only)
import { fileURLToPath } from 'node:url'

/** Open tabs and servers of this release work together with today's. */
export const PREVIOUS_RELEASE = '8b3d6aa2'
/** Open tabs and gateways of these releases are refused. Their stored data still opens. */
export const OLDER_RELEASES = ['6f141cc', '4eae6bf4'] as const
export const RELEASES = [...OLDER_RELEASES, PREVIOUS_RELEASE] as const

export type Release = (typeof RELEASES)[number]

/** Returns the path on the test server of a page whose `window.tabkeeper` is that release. */
export const pageOf = (release: Release): string => `/test/releases/${release}/page/`

/** Returns the file that Node runs as the command `tabkeeper` of that release. */
export const cliOf = (release: Release): string => fileURLToPath(new URL(`${release}/cli.js`, import.meta.url))
