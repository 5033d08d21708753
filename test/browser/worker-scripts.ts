// Bundles the tests' service workers as classic scripts, which every browser can run.
import { join } from 'node:path'
import { type Plugin, rolldown } from 'rolldown'
import { withoutPageCode } from '../../scripts/service-worker.ts'
import { TARGET, workerTexts } from '../../scripts/worker-texts.ts'
import { VERSION } from '../../src/base/build.ts'

const TOP = join(import.meta.dirname, '../..')

/** The path of a service worker or dedicated worker that runs what `inWorker` sends it. */
export const REMOTE_WORKER = '/test/browser/pages/service-worker.ts'

const shipped: Plugin = {
  name: 'shipped-library',
  resolveId: (id) => (id.endsWith('src/service-worker/index.ts') ? join(TOP, 'lib/service-worker.js') : null),
}

const withVersion = (version: number): Plugin => ({
  name: 'other-version',
  transform: {
    filter: { id: /base[\\/]build\.ts$/ },
    handler: (code) => code.replace(`VERSION: number = ${VERSION}`, `VERSION: number = ${version}`),
  },
})

async function bundle(path: string, version: number): Promise<string> {
  const plugins = version === VERSION ? [shipped] : [withVersion(version), withoutPageCode, workerTexts()]
  await using made = await rolldown({ input: join(TOP, path), platform: 'browser', transform: TARGET, plugins })
  return (await made.generate({ format: 'iife', codeSplitting: false, comments: false })).output[0].code
}

const scripts = new Map<string, Promise<string>>()

/** Bundles a source file with lib/, or for another `version` with the library's sources. */
export function workerScript(path: string, version: number = VERSION): Promise<string> {
  const key = `${path} ${version}`
  const script = scripts.get(key) ?? bundle(path, version)
  scripts.set(key, script)
  return script
}

/**
 * A script for a page. It defines `startWorker(kind, url)`, and `inWorker(code)`, which evaluates
 * code in the worker that was started last. A message also wakes a stopped service worker.
 */
export const WORKER_CONTROL = `
  window.startWorker = async (kind, url) => {
    if (kind === 'dedicated') return void (window.worker = new Worker(url))
    const registration = await navigator.serviceWorker.register(url)
    const worker = (window.worker = registration.installing ?? registration.waiting ?? registration.active)
    while (worker.state === 'installing') await new Promise((next) => setTimeout(next, 20))
  }
  window.inWorker = (code) => new Promise((resolve, reject) => {
    const { port1, port2 } = new MessageChannel()
    port1.onmessage = ({ data }) => ('error' in data ? reject(new Error(data.error)) : resolve(data.value))
    worker.postMessage(code, [port2])
  })
  undefined`
