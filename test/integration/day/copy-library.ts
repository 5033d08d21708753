import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

const LIB = fileURLToPath(new URL('../../../lib', import.meta.url))

/** Copies a built library to `lib` in `folder`, and adds `lock-hook.js`, which uses it. */
export async function copyLibrary(folder: string, lib = LIB): Promise<void> {
  cpSync(lib, join(folder, 'lib'), { recursive: true })
  const resolveId = (id: string, importer: string | undefined) => {
    if (id.endsWith('/src/react/index.ts')) return join(lib, 'react.js')
    // Another build may have a React of its own beside it, and hooks fail with two copies.
    if (id === 'react') return fileURLToPath(import.meta.resolve('react'))
    const isLibrary = id === './index.js' && importer?.startsWith(lib)
    return isLibrary ? { id: './lib/index.js', external: true } : null
  }
  await build({
    input: fileURLToPath(new URL('lock-hook.ts', import.meta.url)),
    platform: 'browser',
    logLevel: 'silent',
    makeAbsoluteExternalsRelative: false,
    transform: { define: { 'process.env.NODE_ENV': '"production"' } },
    plugins: [{ name: 'built-library', resolveId }],
    output: { file: join(folder, 'lock-hook.js'), minify: true },
  })
}
