// Builds service-worker.ts into one classic script next to the page. In an application,
// `vite-plugin-pwa` does that with the strategy `injectManifest`.
import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { rolldown } from 'rolldown'
import { normalizePath, type Plugin, type Rolldown } from 'vite'
import { withoutPageCode } from '../../scripts/service-worker.ts'
import { TARGET, workerTexts } from '../../scripts/worker-texts.ts'

const pathOf = (file: string): string => normalizePath(fileURLToPath(new URL(file, import.meta.url)))

async function serviceWorker(precache: { hash: string; files: readonly string[] }): Promise<string> {
  const library = pathOf('../../src/service-worker/index.ts')
  await using made = await rolldown({
    input: pathOf('service-worker.ts'),
    platform: 'browser',
    resolve: { alias: { 'tabkeeper/service-worker': library, tabkeeper: library } },
    transform: { ...TARGET, define: { ...TARGET.define, PRECACHE: JSON.stringify(precache) } },
    plugins: [withoutPageCode, workerTexts()],
  })
  return (await made.generate({ format: 'iife', codeSplitting: false, minify: true })).output[0].code
}

function textOf(file: Rolldown.OutputBundle[string] | undefined): string {
  return file === undefined ? '' : file.type === 'chunk' ? file.code : Buffer.from(file.source).toString()
}

/** Lists a page and the files that it names, directly or not. The build has other examples too. */
function filesOf(page: string, bundle: Rolldown.OutputBundle): string[] {
  const assets = Object.keys(bundle).filter((name) => !name.endsWith('.html'))
  const found = new Set([page])
  for (const name of found) {
    const text = textOf(bundle[name])
    for (const asset of assets) if (text.includes(posix.basename(asset))) found.add(asset)
  }
  return [...found]
}

export function outboxServiceWorker(): Plugin {
  /** The path of the page's folder in the site. */
  let folder = ''
  return {
    name: 'outbox-service-worker',
    enforce: 'post',
    configResolved({ root }) {
      folder = posix.relative(root, pathOf('.'))
    },
    // The development server's modules are not cached.
    configureServer({ middlewares }) {
      middlewares.use(posix.join('/', folder, 'service-worker.js'), (_request, response, next) => {
        serviceWorker({ hash: '', files: [] }).then(
          (code) => response.setHeader('content-type', 'text/javascript').end(code),
          next,
        )
      })
    },
    async generateBundle(_options, bundle) {
      const page = posix.join(folder, 'index.html')
      if (!(page in bundle)) return
      const files = ['./', ...filesOf(page, bundle).map((name) => posix.relative(`/${folder}`, `/${name}`))]
      const hash = createHash('sha256').update(textOf(bundle[page])).digest('hex').slice(0, 8)
      const source = await serviceWorker({ hash, files })
      this.emitFile({ type: 'asset', fileName: posix.join(folder, 'service-worker.js'), source })
    },
  }
}
