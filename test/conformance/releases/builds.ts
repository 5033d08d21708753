import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { compileFunction } from 'node:vm'
import type { Plugin } from 'rolldown'
import { buildInMemory } from '../../../scripts/in-memory-build.ts'
import { builtFile } from '../../fixtures/releases/built.ts'
import type { Release } from '../../fixtures/releases/releases.ts'
import { VirtualTime } from './virtual-time.ts'

/** What scripts/in-memory-build.ts exports. */
export type Library = Pick<typeof import('../../../src/index.ts'), 'Keeper' | 'NonRetryable' | 'RetryAfter'> &
  Pick<typeof import('../../../src/client/sessions.ts'), 'Sessions'> &
  Pick<typeof import('../../../src/task-dispatcher/leaders-dispatcher.ts'), 'LeadersDispatcher'> &
  Pick<typeof import('../../../src/task-worker/serve-tasks.ts'), 'serveTasksIn'> &
  typeof import('../../../src/testing/loaded-extras.ts') &
  typeof import('../../../src/testing/memory-files.ts') &
  typeof import('../../../src/testing/memory-page.ts') &
  typeof import('../../../src/testing/memory-server.ts')

/** Binds a library's globals to one run, and returns it. A build serves one run at a time. */
export type Build = (time: VirtualTime, onError: (text: unknown) => void) => Library

/** Every run sees the same machine. */
const NAVIGATOR = { hardwareConcurrency: 3 }

function compile(code: string, filename: string): Build {
  let time = new VirtualTime()
  const wallTime = (): number => time.wallTime()
  const globals = {
    exports: {},
    setTimeout: (act: () => void, ms?: number) => time.globals.setTimeout(act, ms),
    clearTimeout: (stop?: () => void) => stop?.(),
    performance: { now: () => time.now() },
    Date: new Proxy(Date, { get: (target, key) => (key === 'now' ? wallTime : Reflect.get(target, key)) }),
    globalThis: new Proxy(globalThis, {
      get: (target, key) => (key === 'navigator' ? NAVIGATOR : Reflect.get(target, key)),
    }),
    // A release may add warnings, because no program depends on them.
    console: { ...console, warn: () => undefined },
  }
  compileFunction(code, Object.keys(globals), { filename })(...Object.values(globals))
  return (ofRun, onError) => {
    time = ofRun
    globals.console.error = onError
    return globals.exports as Library
  }
}

const released = new Map<Release, Build>()

/** Needs the git history, unless the release is cached. */
export function releasedBuild(release: Release): Build {
  const build = released.get(release) ?? compile(readFileSync(builtFile(release, 'in-memory.js'), 'utf8'), release)
  released.set(release, build)
  return build
}

/** An edit of one source file, which must contain `from` exactly once. */
export interface Fault {
  readonly file: string
  readonly from: string
  readonly to: string
}

let today: Promise<Build> | undefined

/** Builds today's sources, once for all test files of a process unless there is a fault. */
export function todaysBuild(fault?: Fault): Promise<Build> {
  if (fault) return buildSources(fault)
  today ??= buildSources()
  return today
}

async function buildSources(fault?: Fault): Promise<Build> {
  let edits = 0
  const plugin: Plugin = {
    name: 'fault',
    transform: (code, id) => {
      if (fault === undefined || !id.replaceAll('\\', '/').endsWith(fault.file)) return null
      const parts = code.split(fault.from)
      edits += parts.length - 1
      return parts.join(fault.to)
    },
  }
  const code = await buildInMemory(fileURLToPath(new URL('../../..', import.meta.url)), { plugin })
  if (fault && edits !== 1) throw new Error(`Update the fault: ${fault.file} has "${fault.from}" ${edits} times.`)
  return compile(code, 'today')
}
