import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Plugin, rolldown } from 'rolldown'

const top = join(dirname(fileURLToPath(import.meta.url)), '..')

/** A module `virtual:worker/<name>` exports the text of the worker as its default. */
const PREFIX = 'virtual:worker/'

/**
 * The oldest browsers in the README support this. devalue asks for Node's globals. Parcel would
 * install a package for each of them that has no `globalThis` before it.
 */
export const TARGET = {
  target: 'es2022',
  define: { Buffer: 'globalThis.Buffer', process: 'globalThis.process' },
}

/**
 * For code that no other bundler reads: licences stay, and hints such as `PURE` go, which say what
 * may be left out.
 */
export const NO_HINTS = { legal: true, annotation: false, jsdoc: false }

/** Bundles workers/<name>.ts as one minified module without imports. */
export async function bundleWorker(name: string, plugins: readonly Plugin[] = []) {
  const bundle = await rolldown({
    input: { [name]: join(top, `workers/${name}.ts`) },
    platform: 'browser',
    transform: TARGET,
    optimization: { inlineConst: { mode: 'all', pass: 3 } },
    plugins: [...plugins],
  })
  const { output } = await bundle.generate({
    format: 'es',
    minify: true,
    comments: NO_HINTS,
    codeSplitting: false,
    sourcemap: true,
  })
  await bundle.close()
  const { code, map, moduleIds } = output[0]
  return { code: code.replace(/\n\/\/# sourceMappingURL=.*\s*$/, '\n'), map, moduleIds }
}

/** A plugin for rolldown and Vite that provides the texts of the workers as modules. */
export const workerTexts = (plugins: readonly Plugin[] = []): Plugin => ({
  name: 'tabkeeper:worker-texts',
  resolveId: (id: string) => (id.startsWith(PREFIX) ? `\0${id}` : null),
  async load(id: string) {
    if (!id.startsWith(`\0${PREFIX}`)) return null
    const { code } = await bundleWorker(id.slice(PREFIX.length + 1), plugins)
    return `export default ${JSON.stringify(code)}`
  },
})
