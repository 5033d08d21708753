// Bundles what test/conformance/releases needs of a source tree: `Keeper` with its recipes and task
// queue, and the parts of an in-memory ensemble. Releases and today's sources are built alike.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Plugin, rolldown } from 'rolldown'

/** The exported names, each with the paths that their file has had. */
const PARTS: Readonly<Record<string, readonly string[]>> = {
  'Keeper, NonRetryable, RetryAfter': ['index'],
  Sessions: ['client/sessions'],
  LeadersDispatcher: ['task-dispatcher/leaders-dispatcher', 'tasks/dispatcher/leaders-dispatcher'],
  serveTasksIn: ['task-worker/serve-tasks', 'tasks/worker/serve-tasks'],
  LOADED_EXTRAS: ['testing/loaded-extras'],
  MemoryFiles: ['testing/memory-files'],
  MemoryPage: ['testing/memory-page'],
  MemoryServer: ['testing/memory-server'],
}

const ENTRY = '\0in-memory'

/** Returns CommonJS, so that a test can evaluate it with its own timers in place of the globals. */
export async function buildInMemory(
  source: string,
  options: { minify?: boolean; plugin?: Plugin } = {},
): Promise<string> {
  const lines = Object.entries(PARTS).map(([names, paths]) => {
    const file = paths.map((path) => join(source, `src/${path}.ts`)).find((one) => existsSync(one))
    if (file === undefined) throw new Error(`The file of ${names} has moved: add its path to PARTS.`)
    return `export { ${names} } from ${JSON.stringify(file)}`
  })
  const entry: Plugin = {
    name: 'in-memory',
    resolveId: (id, _, { kind }) => {
      if (id === ENTRY) return id
      // The other lazy chunks need a network or storage.
      const isLeftOut = id.startsWith('virtual:') || (kind === 'dynamic-import' && !/task|recipes/.test(id))
      return isLeftOut ? '\0empty' : null
    },
    load: (id) => (id === ENTRY ? lines.join('\n') : id === '\0empty' ? "export default ''" : null),
  }
  const bundle = await rolldown({
    cwd: source,
    input: ENTRY,
    platform: 'browser',
    plugins: [entry, options.plugin],
    transform: { target: 'node20', define: { 'import.meta': '{}' } },
  })
  try {
    const { output } = await bundle.generate({
      format: 'cjs',
      strict: true,
      minify: options.minify ?? false,
      codeSplitting: false,
    })
    return output[0].code
  } finally {
    await bundle.close()
  }
}
