import { join } from 'node:path'
import type { Plugin } from 'rolldown'
import { hashOf, sourceFiles } from './build-inputs.ts'

/** Replaces the placeholder in the text of src/base/build.ts. */
export const withBuildId = (source: string, id: string): string => source.replace('+source', `+${id}`)

/**
 * Returns a plugin that names the build after a hash of its sources. The same sources give the same
 * name on every machine, also without git.
 */
export function stampBuild(top: string): Plugin {
  const id = hashOf(top, sourceFiles(top)).slice(0, 8)
  return {
    name: 'tabkeeper:stamp-build',
    transform: (code, path) =>
      path === join(top, 'src/base/build.ts') ? { code: withBuildId(code, id), map: null } : null,
  }
}
