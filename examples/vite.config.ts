import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineConfig, type PreviewServer, type ViteDevServer } from 'vite'
import { slimPeer } from '../scripts/slim-peer.ts'
import { workerTexts } from '../scripts/worker-texts.ts'
import { attachSignal } from '../src/node/signal/server.ts'
import { outboxMiddleware } from './outbox/server.ts'

const source = (path: string): string => new URL(`../src/${path}`, import.meta.url).pathname

/**
 * What the examples need from a server: two APIs, and the signaling server that introduces two
 * browsers to each other.
 */
function serveBackend({ middlewares, httpServer }: ViteDevServer | PreviewServer): void {
  let visitors = 1728
  middlewares.use('/api/visitors', (_request, response) => {
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ visitors: ++visitors }))
  })
  if (httpServer === null || !('requestTimeout' in httpServer)) return
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-examples-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  middlewares.use(outboxMiddleware())
  // Only a signaling server with a store can change a secret.
  attachSignal(httpServer, { path: '/signal', data: mkdtempSync(join(folder, 'signal-')), firstStart: true })
}

export default defineConfig({
  plugins: [
    workerTexts(),
    slimPeer(),
    { name: 'backend', configureServer: serveBackend, configurePreviewServer: serveBackend },
  ],
  // The examples import the installed package, as an application does. Here that is this
  // repository's source.
  resolve: {
    alias: [
      { find: /^tabkeeper$/, replacement: source('index.ts') },
      { find: /^tabkeeper\/react$/, replacement: source('react/index.ts') },
    ],
  },
  server: { fs: { allow: ['..'] } },
  worker: { format: 'es', plugins: () => [workerTexts(), slimPeer()] },
  optimizeDeps: {
    include: [
      'yjs',
      'tus-js-client',
      'tesseract.js',
      'pdf-lib',
      'react',
      'react-dom/client',
      'react/jsx-runtime',
      'react/jsx-dev-runtime',
    ],
    noDiscovery: true,
  },
})
