/** The package's name and version, as in package.json. */
export const RELEASE = 'tabkeeper 0.1.0'

/**
 * The name of this build. A page and a worker of different builds refuse each other, and replicas
 * send it to their peers. In the package, scripts/stamp-build.ts has replaced `source` by a hash of
 * the sources.
 */
export const BUILD: string = `${RELEASE}+source`
