import { existsSync } from 'node:fs'
import { join, posix, resolve } from 'node:path'
import type { Plugin } from 'vite'

const PAGE = 'manual/404.html'

/**
 * Sends a visitor of an unknown address to the manual's page for that. It redirects, because the
 * page's links are relative, and work only at its own address.
 */
export const notFoundPage: Plugin = {
  name: 'tabkeeper:not-found-page',
  configurePreviewServer({ middlewares, config }) {
    const isBuilt = (path: string): boolean => existsSync(join(resolve(config.root, config.build.outDir), path))
    // Vite calls the returned function later, so this middleware sees resolved paths.
    return () =>
      middlewares.use(({ url = '', headers }, response, next) => {
        const [path = ''] = url.split('?')
        if (!headers.accept?.includes('text/html') || isBuilt(path) || !isBuilt(PAGE)) return next()
        response.writeHead(302, { location: posix.join('/', config.base, PAGE) }).end()
      })
  },
}
