import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Connect, Plugin } from 'vite'

const redirectFolders =
  (root: string): Connect.NextHandleFunction =>
  (request, response, next) => {
    const [, path, query = ''] = /^((?:\/[\w-]+)+)(\?.*)?$/.exec(request.url ?? '') ?? []
    if (path === undefined || !existsSync(join(root, path, 'index.html'))) return next()
    response.writeHead(302, { location: `${path}/${query}` }).end()
  }

/** Redirects `/folder` to `/folder/`, as web hosts do, so that the page's relative links work. */
export const finalSlash: Plugin = {
  name: 'tabkeeper:final-slash',
  configureServer({ middlewares, config }) {
    middlewares.use(redirectFolders(config.root))
  },
  configurePreviewServer({ middlewares, config }) {
    middlewares.use(redirectFolders(resolve(config.root, config.build.outDir)))
  },
}
