// Bundles today's sources, so that they run on a virtual clock in place of the global timers.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { compileFunction } from 'node:vm'
import { type Plugin, rolldown } from 'rolldown'
import { VirtualTime } from './virtual-time.ts'

/** `Keeper` with its recipes and task queue, and the parts of an in-memory ensemble. */
const ENTRY = `
export { Keeper, NonRetryable, RetryAfter } from './src/index.ts'
export { Sessions } from './src/client/sessions.ts'
export { LeadersDispatcher } from './src/task-dispatcher/leaders-dispatcher.ts'
export { serveTasksIn } from './src/task-worker/runners/serve-tasks.ts'
export * from './src/testing/loaded-extras.ts'
export * from './src/testing/memory-files.ts'
export * from './src/testing/memory-page.ts'
export * from './src/testing/memory-server.ts'`

/** What `ENTRY` exports. */
export type Library = Pick<typeof import('../../../src/index.ts'), 'Keeper' | 'NonRetryable' | 'RetryAfter'> &
  Pick<typeof import('../../../src/client/sessions.ts'), 'Sessions'> &
  Pick<typeof import('../../../src/task-dispatcher/leaders-dispatcher.ts'), 'LeadersDispatcher'> &
  Pick<typeof import('../../../src/task-worker/runners/serve-tasks.ts'), 'serveTasksIn'> &
  typeof import('../../../src/testing/loaded-extras.ts') &
  typeof import('../../../src/testing/memory-files.ts') &
  typeof import('../../../src/testing/memory-page.ts') &
  typeof import('../../../src/testing/memory-server.ts')

/** Binds a library's globals to one run, and returns it. A build serves one run at a time. */
export type Build = (time: VirtualTime, onError: (text: unknown) => void) => Library

/** Every run sees the same machine. */
const NAVIGATOR = { hardwareConcurrency: 3 }

/** Returns CommonJS, which can be evaluated with other globals. */
async function bundle(): Promise<string> {
  const top = fileURLToPath(new URL('../../..', import.meta.url))
  const input = join(top, 'in-memory.js')
  const entry: Plugin = {
    name: 'in-memory',
    resolveId: (id, _, { kind }) => {
      if (id === input) return id
      // The other lazy chunks need a network or storage.
      const isLeftOut = id.startsWith('virtual:') || (kind === 'dynamic-import' && !/task|recipes/.test(id))
      return isLeftOut ? '\0empty' : null
    },
    load: (id) => (id === input ? ENTRY : id === '\0empty' ? "export default ''" : null),
  }
  const bundler = await rolldown({
    cwd: top,
    input,
    platform: 'browser',
    plugins: [entry],
    transform: { target: 'node26', define: { 'import.meta': '{}' } },
  })
  try {
    const { output } = await bundler.generate({ format: 'cjs', strict: true, codeSplitting: false })
    return output[0].code
  } finally {
    await bundler.close()
  }
}

export async function buildSources(): Promise<Build> {
  let time = new VirtualTime()
  const wallTime = (): number => time.wallTime()
  const globals = {
    exports: {},
    setTimeout: (act: () => void, ms?: number) => time.globals.setTimeout(act, ms),
    clearTimeout: (stop?: () => void) => stop?.(),
    performance: { now: () => time.now() },
    navigator: NAVIGATOR,
    Date: new Proxy(Date, { get: (target, key) => (key === 'now' ? wallTime : Reflect.get(target, key)) }),
    globalThis: new Proxy(globalThis, {
      get: (target, key) => (key === 'navigator' ? NAVIGATOR : Reflect.get(target, key)),
    }),
    // A release may add warnings, because no program depends on them.
    console: { ...console, warn: () => undefined },
  }
  compileFunction(await bundle(), Object.keys(globals), { filename: 'in-memory.js' })(...Object.values(globals))
  return (ofRun, onError) => {
    time = ofRun
    globals.console.error = onError
    return globals.exports as Library
  }
}
