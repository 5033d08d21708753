import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SWITCH_ON } from '../../browser/debug-log.ts'
import { type Site, serveFolder } from '../package/static-server.ts'
import { copyLibrary } from './copy-library.ts'
import { application, type Settings } from './page.ts'

const HEAD = '<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,"><title>A day</title>'

/**
 * Puppeteer does not notice when Firefox restores a cached page. A Web Lock keeps a page out of the
 * cache, even if it is left before a keeper has taken one.
 */
const STAY_OUT_OF_CACHE = `if (navigator.userAgent.includes('Firefox/'))
  navigator.locks.request('uncached', { mode: 'shared' }, () => new Promise(() => {}))`

export interface SiteOptions extends Omit<Settings, 'library'> {
  readonly hasWebRtc: boolean
  /** The absolute path of the `lib` folder of another build. */
  readonly lib: string | undefined
}

/** Serves `index.html`, which runs the application, and `elsewhere.html`, which has no keeper. */
export async function serveSite(folder: string, options: SiteOptions): Promise<Site> {
  const { hasWebRtc, lib, ...rest } = options
  await copyLibrary(folder, lib)
  const settings: Settings = { ...rest, library: './lib/index.js' }
  const script = [
    SWITCH_ON,
    STAY_OUT_OF_CACHE,
    hasWebRtc ? '' : 'delete window.RTCPeerConnection',
    // A duplicated tab starts with a copy of the session storage.
    'if (location.hash) Object.assign(sessionStorage, JSON.parse(decodeURIComponent(location.hash.slice(1))))',
    `window.day = (${application})(${JSON.stringify(settings)})`,
  ]
  writeFileSync(join(folder, 'index.html'), `${HEAD}<script>${script.join(';\n')}</script>`)
  writeFileSync(join(folder, 'elsewhere.html'), `${HEAD}<script>${STAY_OUT_OF_CACHE}</script>`)
  return serveFolder(folder, { 'cache-control': 'max-age=86400' })
}
