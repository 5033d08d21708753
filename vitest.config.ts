import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig } from 'vitest/config'
import { workerTexts } from './scripts/worker-texts.ts'

const named = (suffix: string): string => `test/{unit,scenarios,conformance,simulation}/**/*${suffix}.test.ts`

/** Tests of the modules that depend on no global state. */
const PURE =
  /^(unit\/(base|channels|client|files|jute|mesh|recipes|replica|sessions|signaling|simulation|storage|tasks|transport|tree|zab)|scenarios|conformance)\//
/** A test file that matches replaces or watches globals, and so needs a process of its own. */
const USES_GLOBALS = /\bvi\.|globalThis|\bprocess\.|\/auto'|steady-time|@vitest-environment/

/** Quick test files that can share a process. That saves a third of the time, in imports. */
const SHARING = readdirSync(new URL('test', import.meta.url), { recursive: true, encoding: 'utf8' })
  .map((name) => name.replaceAll('\\', '/'))
  .filter((name) => name.endsWith('.test.ts') && PURE.test(name))
  .map((name) => `test/${name}`)
  .filter(
    (path) =>
      !/\.(slow|nightly)\./.test(path) && !USES_GLOBALS.test(readFileSync(new URL(path, import.meta.url), 'utf8')),
  )

export default defineConfig({
  plugins: [workerTexts()],
  test: {
    // A file that takes more than about a second is `.slow`, and one that takes minutes `.nightly`.
    projects: [
      { extends: true, test: { name: 'quick', include: SHARING, isolate: false } },
      {
        extends: true,
        test: { name: 'quick-isolated', include: [named('')], exclude: [...SHARING, named('.{slow,nightly}')] },
      },
      { extends: true, test: { name: 'slow', include: [named('.slow')] } },
      { extends: true, test: { name: 'nightly', include: [named('.nightly')] } },
    ],
    environment: 'node',
    // Only a test that hangs takes that long, also on a busy machine.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    // By default one core of two stays idle.
    maxWorkers: '100%',
    // A second is not long on a machine that runs browsers beside the tests.
    expect: { poll: { timeout: 10_000 } },
    allowOnly: false,
  },
})
