// Hashes what the package is built from, to name a build and to tell whether lib/ is up to date.
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** A finished build writes the hash of its inputs into this file. */
export const BUILD_RECORD = 'dist/build-inputs'

const typeScriptIn = (top: string, folder: string, options: { readonly recursive: boolean }): string[] =>
  readdirSync(join(top, folder), { ...options, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `${folder}/${name.replaceAll('\\', '/')}`)

/** Returns the library's source files, relative to `top`. */
export const sourceFiles = (top: string): readonly string[] =>
  ['src', 'workers'].flatMap((folder) => typeScriptIn(top, folder, { recursive: true }))

/** Returns a hash of the files' names and texts, which is the same on every system. */
export function hashOf(top: string, files: readonly string[]): string {
  const hash = createHash('sha256')
  for (const file of [...files].sort())
    hash.update(file).update(readFileSync(join(top, file), 'utf8').replaceAll('\r', ''))
  return hash.digest('hex')
}

/** Returns a hash of the sources, the build scripts and the versions of the dependencies. */
export function buildInputs(top: string): string {
  const scripts = typeScriptIn(top, 'scripts', { recursive: false })
  const manifests = ['package.json', 'package-lock.json'].filter((file) => existsSync(join(top, file)))
  return hashOf(top, [...sourceFiles(top), ...scripts, ...manifests])
}

/** True if lib/ was built from today's inputs. */
export function isBuilt(top: string): boolean {
  const record = join(top, BUILD_RECORD)
  return existsSync(join(top, 'lib')) && existsSync(record) && readFileSync(record, 'utf8') === buildInputs(top)
}
