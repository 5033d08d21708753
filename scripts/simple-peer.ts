// Bundles simple-peer from its unchanged source. The file that it publishes for browsers, which
// `src/mesh/rtc-connection.ts` imports, contains Node's streams and buffers: 80 kB that the product
// never runs. Here its Node dependencies are aliases of the small replacements in node-parts.ts.
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { type OutputChunk, type Plugin, rolldown } from 'rolldown'

const IMPORTED = 'simple-peer/simplepeer.min.js'
const ID = '\0simple-peer'
const ALIAS = '\0simple-peer-alias:'
const NODE_PARTS = fileURLToPath(new URL('node-parts.ts', import.meta.url))

/** For each Node dependency, the export of node-parts.ts that `require` returns instead. */
const ALIASES: Readonly<Record<string, string>> = {
  buffer: 'buffer',
  debug: 'debug',
  'queue-microtask': 'nextMicrotask',
  randombytes: 'randomBytes',
  'readable-stream': 'stream',
}

const aliases: Plugin = {
  name: 'tabkeeper:simple-peer-aliases',
  resolveId: (id) => (Object.hasOwn(ALIASES, id) ? ALIAS + id : null),
  load: (id) =>
    id.startsWith(ALIAS)
      ? `module.exports = require(${JSON.stringify(NODE_PARTS)}).${ALIASES[id.slice(ALIAS.length)]}`
      : null,
}

/** Returns simple-peer as one ES module, which Vite's development server can serve too. */
export async function bundleSimplePeer(): Promise<OutputChunk> {
  const input = createRequire(import.meta.url).resolve('simple-peer')
  const bundle = await rolldown({ input, platform: 'browser', plugins: [aliases] })
  try {
    return (await bundle.generate({ format: 'es' })).output[0]
  } finally {
    await bundle.close()
  }
}

/** A plugin for Vite and rolldown that provides this module in place of the published file. */
export const simplePeer = (): Plugin & { readonly enforce: 'pre' } => ({
  name: 'tabkeeper:simple-peer',
  // Vite would otherwise resolve the package itself. Rolldown always asks plugins first.
  enforce: 'pre',
  resolveId: (source: string) => (source === IMPORTED ? ID : null),
  load: async (id: string) => (id === ID ? { code: (await bundleSimplePeer()).code, map: null } : null),
})
