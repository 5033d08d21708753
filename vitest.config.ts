import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig } from 'vitest/config'
import { workerTexts } from './scripts/worker-texts.ts'
import { SLOW_TESTS } from './test/slow-tests.ts'

const ALL = ['test/{unit,scenarios,conformance,simulation}/**/*.test.ts']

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
    (path) => !SLOW_TESTS.includes(path) && !USES_GLOBALS.test(readFileSync(new URL(path, import.meta.url), 'utf8')),
  )

export default defineConfig({
  plugins: [workerTexts()],
  test: {
    // `npm test` runs the quick files, and `npm run test:rest` the slow ones.
    projects: [
      { extends: true, test: { name: 'quick', include: SHARING, isolate: false } },
      { extends: true, test: { name: 'quick-isolated', include: ALL, exclude: [...SHARING, ...SLOW_TESTS] } },
      { extends: true, test: { name: 'slow', include: [...SLOW_TESTS] } },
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
