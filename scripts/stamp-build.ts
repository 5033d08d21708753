import { join } from 'node:path'
import type { Plugin } from 'rolldown'
import { hashOf, sourceFiles } from './build-inputs.ts'

/**
 * Returns a plugin that names the build after a hash of its sources. The same sources give the same
 * name on every machine, also without git.
 */
export function stampBuild(top: string): Plugin {
  const id = hashOf(top, sourceFiles(top)).slice(0, 8)
  return {
    name: 'tabkeeper:stamp-build',
    transform: (code, path) =>
      path === join(top, 'src/base/build.ts') ? { code: code.replace('+source', `+${id}`), map: null } : null,
  }
}
