// Bundles the sources of an earlier release into the files that test/fixtures/releases/releases.ts
// describes. previous-build.ts runs a copy of this file, so that it imports the pinned bundlers.
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Plugin, rolldown } from 'rolldown'
import { buildInMemory } from './in-memory-build.ts'
import { buildPage } from './page-build.ts'

/** Node starts no Web Worker, so its fixtures leave out their texts. */
const withoutWorkerTexts: Plugin = {
  name: 'without-worker-texts',
  resolveId: (id: string) => (id.startsWith('virtual:worker/') ? `\0${id}` : null),
  load: (id: string) => (id.startsWith('\0virtual:worker/') ? "export default ''" : null),
}

/** Bundles a module into one file. Packages with native code remain imports. */
async function buildModule(
  source: string,
  entry: string,
  file: string,
  platform: 'node' | 'browser' = 'node',
): Promise<void> {
  const bundle = await rolldown({
    cwd: source,
    input: entry,
    platform,
    plugins: [withoutWorkerTexts],
    // Of the commands, only `tabkeeper work` imports the page's entry point, and no test runs that.
    external: [
      'ws',
      'classic-level',
      'node-datachannel',
      'pg',
      ...(entry.endsWith('cli.ts') ? ['../../index.ts'] : []),
    ],
    transform: { target: 'node20' },
  })
  await bundle.write({ file, format: 'es', minify: true, codeSplitting: false })
  await bundle.close()
}

/** The files that a simulated tab needs, each with the paths that it has had. */
const TASK_PARTS = [
  ['client/client'],
  ['files/host'],
  ['files/port'],
  ['task-dispatcher/dispatcher', 'tasks/dispatcher/dispatcher'],
  ['task-dispatcher/watch-queues', 'tasks/dispatcher/watch-queues'],
  ['tasks/task-queue', 'tasks/queue/task-queue'],
  ['task-worker/unfit-error', 'tasks/worker/unfit-error'],
  ['testing/loaded-extras'],
  ['task-dispatcher/leaders-dispatcher', 'tasks/dispatcher/leaders-dispatcher'],
]

/** Builds the page, the command, and what else the release has for Node and Cloudflare. */
export async function buildParts(source: string, into: string): Promise<void> {
  await buildPage(source, join(into, 'page'))
  await buildModule(source, 'src/node/cli.ts', join(into, 'cli.js'))
  const worker = 'src/cloudflare/index.ts'
  if (existsSync(join(source, worker))) await buildModule(source, worker, join(into, 'cloudflare.js'), 'browser')
  if (!existsSync(join(source, 'src/node/host/member-folder.ts'))) return
  const member = "export { Keeper } from './src/index.ts'\nexport { nodeHost } from './src/node/index.ts'\n"
  writeFileSync(join(source, 'member.ts'), member)
  await buildModule(source, 'member.ts', join(into, 'node.js'))
  writeFileSync(join(into, 'in-memory.js'), await buildInMemory(source, { minify: true }))
}

/** Builds the code of a simulated tab into `file`. */
export async function buildTasks(source: string, file: string): Promise<void> {
  // Each part is in the first of its files that the release has.
  const parts = TASK_PARTS.flatMap((files) => files.find((one) => existsSync(join(source, `src/${one}.ts`))) ?? [])
  writeFileSync(join(source, 'tasks.ts'), parts.map((part) => `export * from './src/${part}.ts'\n`).join(''))
  await buildModule(source, 'tasks.ts', file)
}
