// Decides whether a release may have today's VERSION, and whether it adds a set of recordings.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Each set of recordings has its release's VERSION in this file. Those up to 0.9 had none. */
export const VERSION_FILE = 'VERSION'

/** Returns the VERSION of each set of recordings in the folder that has one. */
function recordedVersions(recordings: string): ReadonlyMap<string, number> {
  const versions = new Map<string, number>()
  for (const name of readdirSync(recordings)) {
    const file = join(recordings, name, VERSION_FILE)
    if (existsSync(file)) versions.set(name, Number(readFileSync(file, 'utf8')))
  }
  return versions
}

/**
 * Returns the name of the set that a release adds, such as `1.2` for `1.2.0`. Returns null for a
 * patch release, which stores the same as its set, and for a prerelease. Throws if `version`, the
 * VERSION of the sources, is wrong for that release.
 */
export function setToRecord(release: string, version: number, recordings: string): string | null {
  const name = release.split('.', 2).join('.')
  const versions = recordedVersions(recordings)
  if (existsSync(join(recordings, name))) {
    const released = versions.get(name)
    if (version === released) return null
    throw new Error(
      `a patch release must keep the VERSION of ${name}, which is ${released ?? 'not recorded'}, but src/base/build.ts has ${version}. Make a minor release instead.`,
    )
  }
  const highest = Math.max(0, ...versions.values())
  if (version <= highest)
    throw new Error(`${release} is no patch release, so raise VERSION in src/base/build.ts above ${highest}.`)
  return release.includes('-') ? null : name
}
