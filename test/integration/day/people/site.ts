import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SWITCH_ON } from '../../../browser/debug-log.ts'
import { type Site, serveFolder } from '../../package/static-server.ts'
import { copyLibrary } from '../copy-library.ts'
import { application, type Settings } from '../page.ts'
import { board } from './board.ts'

const HEAD = '<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,"><title>A board</title>'

/**
 * Serves `index.html`, which runs the day's application on a board, and the empty `elsewhere.html`.
 */
export async function serveBoard(folder: string, own: Omit<Settings, 'library'>): Promise<Site> {
  await copyLibrary(folder)
  const library = [
    `import * as tabkeeper from './lib/index.js'`,
    `export const Keeper = (window.board = (${board})(tabkeeper))`,
  ]
  writeFileSync(join(folder, 'board.js'), library.join(';\n'))
  const settings: Settings = { ...own, library: './board.js' }
  const script = [SWITCH_ON, `window.day = (${application})(${JSON.stringify(settings)})`]
  writeFileSync(join(folder, 'index.html'), `${HEAD}<script>${script.join(';\n')}</script>`)
  writeFileSync(join(folder, 'elsewhere.html'), HEAD)
  return serveFolder(folder, { 'cache-control': 'max-age=86400' })
}
