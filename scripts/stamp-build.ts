import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Plugin } from 'rolldown'

/** Replaces the placeholder in the text of src/base/build.ts. */
export const withBuildId = (source: string, id: string): string => source.replace('+source', `+${id}`)

/**
 * Returns a plugin that names the build after a hash of its sources. The same sources give the same
 * name on every machine, also without git.
 */
export function stampBuild(top: string): Plugin {
  const files = ['src', 'workers'].flatMap((folder) =>
    readdirSync(join(top, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => `${folder}/${name.replaceAll('\\', '/')}`),
  )
  const hash = createHash('sha256')
  for (const file of files.sort()) hash.update(file).update(readFileSync(join(top, file), 'utf8').replaceAll('\r', ''))
  const id = hash.digest('hex').slice(0, 8)
  return {
    name: 'tabkeeper:stamp-build',
    transform: (code, path) =>
      path === join(top, 'src/base/build.ts') ? { code: withBuildId(code, id), map: null } : null,
  }
}
