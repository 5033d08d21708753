import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import { slimPeer } from '../../../scripts/slim-peer.ts'
import { workerTexts } from '../../../scripts/worker-texts.ts'

const top = join(dirname(fileURLToPath(import.meta.url)), '../../..')

/**
 * Builds the blank page with the library, as an application would, into a directory that `remove`
 * deletes.
 */
export async function buildPages(): Promise<{ readonly directory: string; remove(): void }> {
  const directory = mkdtempSync(join(tmpdir(), 'tabkeeper-devices-'))
  await build({
    root: join(top, 'test/browser/pages'),
    base: './',
    configFile: false,
    logLevel: 'warn',
    worker: { format: 'es' },
    plugins: [workerTexts(), slimPeer()],
    build: {
      outDir: directory,
      emptyOutDir: true,
      target: 'es2022',
      minify: false,
      rollupOptions: { input: join(top, 'test/browser/pages/devices.html') },
    },
  })
  return { directory, remove: () => rmSync(directory, { recursive: true, force: true }) }
}
