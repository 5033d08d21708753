// `npm start` builds the demo and serves it, with its signaling servers on the same port.
// `npm run build:demo` only builds it, for any web host. Both add the manual and the examples.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants, networkInterfaces, setPriority } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { getCertificate } from '@vitejs/plugin-basic-ssl'
import { build, type Plugin, type PreviewServer, preview } from 'vite'
import { DEMO_SIGNAL, demoBackend } from './demo-backend.ts'
import { notFoundPage } from './not-found-page.ts'

const USAGE = `npm start [-- OPTION…]            serves the demo to browsers on this computer
  --https                         to phones and other computers, too, with a certificate made here
  --port N                        default 4173, or the next free one
  --host ADDRESS                  where it listens; browsers on other computers want --https
  --open                          opens a browser
  --headless [--kill]             computes the image in a browser without a window, and ends
npm run build:demo [-- OPTION…]   writes the demo, the manual and the examples into dist-demo/
  --signal wss://ADDRESS          the signaling server by which other browsers join`

const top = join(dirname(fileURLToPath(import.meta.url)), '..')

function options() {
  try {
    const { values } = parseArgs({
      options: {
        build: { type: 'boolean', default: false },
        signal: { type: 'string' },
        https: { type: 'boolean', default: false },
        port: { type: 'string' },
        host: { type: 'string' },
        open: { type: 'boolean', default: false },
        headless: { type: 'boolean', default: false },
        kill: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    })
    if (values.port !== undefined && !/^\d{1,5}$/.test(values.port)) throw new Error('--port must be a number.')
    if (values.signal !== undefined && !(URL.canParse(values.signal) && /^wss?:/.test(values.signal)))
      throw new Error('--signal must be an address that begins with wss:// (or ws://, for pages served by http).')
    return values
  } catch (error) {
    console.error(`demo: ${error instanceof Error ? error.message : error}\n\n${USAGE}`)
    process.exit(2)
  }
}

/** Fills in the `<meta>` elements of index.html. */
const settings = (given: Readonly<Record<string, string | undefined>>): Plugin => ({
  name: 'tabkeeper:demo-settings',
  transformIndexHtml: (html) =>
    Object.entries(given).reduce(
      (text, [name, content = '']) =>
        text.replace(`<meta name="${name}" content=""`, () => `<meta name="${name}" content="${content}"`),
      html,
    ),
})

/** Builds the manual and the examples in a process of low priority. Resolves with its success. */
async function buildSite(signal: string | undefined): Promise<boolean> {
  const script = ['scripts/site/main.ts', 'dist-demo', ...(signal === undefined ? [] : [signal])]
  const child = spawn(process.execPath, script, { cwd: top, stdio: ['ignore', 'pipe', 'pipe'] })
  if (child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW)
  process.on('exit', () => child.kill())
  let printed = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (printed += text))
  const [code] = await once(child, 'close')
  if (code !== 0) console.error(`${printed}\ndemo: the manual could not be built.`)
  return code === 0
}

let site: 'building' | 'ready' | 'failed' = 'building'

/** Answers requests for the manual and the examples until they are built. */
const waitingPage: Plugin = {
  name: 'tabkeeper:waiting-page',
  configurePreviewServer({ middlewares }) {
    middlewares.use((request, response, next) => {
      if (site === 'ready' || !/^\/(manual|examples)\b/.test(request.url ?? '')) return next()
      const headers = { 'content-type': 'text/plain', 'cache-control': 'no-store' }
      if (site === 'failed') response.writeHead(500, headers).end('The manual could not be built: see the terminal.')
      else response.writeHead(503, { ...headers, refresh: '2' }).end('The manual is being built. This takes a minute.')
    })
  },
}

/** The address by which other devices in the network reach this computer. */
const ownAddress = (): string | undefined =>
  Object.values(networkInterfaces())
    .flatMap((all) => all ?? [])
    .find(({ internal, family }) => !internal && family === 'IPv4')?.address

async function serve({ https, host, port, open, headless }: ReturnType<typeof options>): Promise<PreviewServer> {
  const pem = https ? await getCertificate(join(top, 'node_modules/.cache/tabkeeper'), 'tabkeeper-demo') : null
  return preview({
    root: top,
    plugins: [waitingPage, demoBackend, notFoundPage],
    preview: {
      host: host ?? (https ? '0.0.0.0' : '127.0.0.1'),
      open,
      ...(pem === null ? {} : { https: { cert: pem, key: pem } }),
      ...(headless ? { port: 0 } : port === undefined ? {} : { port: Number(port) }),
    },
  })
}

// Ctrl-C would skip the listeners for 'exit', which delete the uploads and end the site's build.
process.once('SIGINT', () => process.exit(130))

const chosen = options()
if (chosen.help) {
  console.log(USAGE)
  process.exit()
}
const signaling = chosen.build ? chosen.signal : DEMO_SIGNAL
const host = chosen.https ? ownAddress() : undefined
// Another `npm start` may be serving the folder, so only a build for a web host empties it.
await build({
  root: top,
  logLevel: 'warn',
  build: { emptyOutDir: chosen.build },
  plugins: [settings({ signaling, host })],
})
if (chosen.build) {
  console.log('Building the manual and the examples…')
  if (!(await buildSite(signaling))) process.exit(1)
  const joining =
    signaling === undefined
      ? 'It works within one browser. For others to join, name a signaling server: npm run build:demo -- --signal wss://…'
      : `Other browsers join by ${signaling}.`
  console.log(`The demo is in dist-demo/: serve that folder by https, from any path. ${joining}`)
} else {
  const server = await serve(chosen)
  const { local = [], network = [] } = server.resolvedUrls ?? {}
  const [address = ''] = local
  if (chosen.headless) {
    const { runHeadless } = await import('./demo-headless.ts')
    await runHeadless(address, chosen.kill)
    await server.close()
  } else {
    console.log(`The demo is at ${address} (Ctrl-C ends it).`)
    if (chosen.https) for (const one of network) console.log(`On other devices: ${one}`)
    else console.log('For phones and other computers: npm start -- --https')
    site = (await buildSite(undefined)) ? 'ready' : 'failed'
    if (site === 'ready') console.log(`The manual is at ${address}manual/`)
  }
}
