// Two Web Workers convert 60 JPEGs with jSquash's wasm codecs. Each job runs in a new browser, two
// seconds after its page has opened. With `quick`, the handler reads each of 200 files of 1 MB, and
// returns 400 kB.
//
// workerpool stores nothing. By hand, its Web Workers hash every input and result, write it to a
// file of its own, and flush it. `addAll` and `map` store the same files from one tab. Each file
// also has a reservation and a record in the log, and its reader gets a copy that outlives the
// stored file. So for each input and its result:
//
// - By hand needs 2 flushes, and `map` 2 strict transactions of IndexedDB.
// - By hand reads 1 stored file again, and `map` 0 to 2, because it keeps recent files in memory.
// - `map` makes 2 copies into a new Blob, besides the handler's own.
// - `map` needs about 7 transactions of the log, in about 4 writes to disk.
import { randomBytes } from 'node:crypto'
import { linkSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { Page } from '@playwright/test'
import { build, preview } from 'vite'
import { simplePeer } from '../scripts/simple-peer.ts'
import { workerTexts } from '../scripts/worker-texts.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser } from '../test/browser/process-cost.ts'
import { withPeakMemory } from '../test/fixtures/browser-memory.ts'
import type { Handler } from './pages/photos/convert.ts'
import type { Conversion, PhotosPage } from './pages/photos/page.ts'
import { machine, median } from './report.ts'

const PHOTOS = 60
/** The number of files of 1 MB in the variant without codecs. */
const QUICK_FILES = 200
/** The pause before a job in milliseconds, so that its CPU time excludes the browser's start. */
const SETTLE_MS = 2000
/** So many of the photos differ. Each is still a file of its own. */
const MOTIFS = 6
const WAYS = ['addAll', 'map'] as const

type Here = Window & { photos: PhotosPage }
type Round = Conversion & { readonly peak: number; readonly cpu: number }

/**
 * Converts JPEGs from the disk to WebP in two Web Workers: by workerpool, by workerpool with files
 * that are stored by hand, and by one tab. They take turns, each time in a new browser. A number
 * after the command sets the rounds, `addAll` or `map` chooses one of the tab's ways, and `quick`
 * leaves out the codecs.
 */
export async function benchPhotos(): Promise<void> {
  const isQuick = process.argv.includes('quick', 3)
  const words = process.argv.slice(3).filter((word) => word !== 'quick')
  const isCount = (word: string): boolean => /^[1-9]\d*$/.test(word)
  const unknown = words.find((word) => !isCount(word) && !WAYS.some((way) => way === word))
  if (unknown !== undefined)
    throw new RangeError(`"${unknown}" is no number of rounds, nor quick, ${WAYS.join(' or ')}.`)
  const rounds = Number(words.find(isCount) ?? 3)
  const ways = WAYS.filter((way) => words.includes(way) || words.every(isCount))
  const contenders = ['workerpool', 'by hand', ...ways] as const
  const handler: Handler = isQuick ? 'cut' : 'convert'
  const load = loadavg()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-photos-'))
  const config = {
    root: fileURLToPath(new URL('./pages/photos', import.meta.url)),
    configFile: false as const,
    logLevel: 'error' as const,
    plugins: [workerTexts(), simplePeer()],
    worker: { format: 'es' as const, plugins: () => [workerTexts(), simplePeer()] },
    build: { outDir: join(folder, 'site'), target: 'es2022' },
  }
  await build(config)
  const server = await preview({ ...config, preview: { host: '127.0.0.1', port: 0 } })
  let version = ''
  const inNewBrowser = async <T>(use: (page: Page, profile: string) => Promise<T>): Promise<T> => {
    const profile = mkdtempSync(join(folder, 'profile-'))
    const browser = await launchChromium(profile)
    try {
      version = browser.browser()?.version() ?? ''
      const page = await browser.newPage()
      await page.goto(server.resolvedUrls?.local[0] as string)
      return await use(page, profile)
    } finally {
      await browser.close()
    }
  }
  try {
    const files = isQuick ? writeFiles(folder) : await inNewBrowser((page) => writePhotos(page, folder))
    const results = contenders.map((): Round[] => [])
    for (let round = 0; round < rounds; round++) {
      for (const [at, name] of contenders.entries()) {
        const result = await inNewBrowser(async (page, profile) => {
          await page.setInputFiles('input', files)
          await page.evaluate((one) => (window as unknown as Here).photos.open(one), name)
          await sleep(SETTLE_MS)
          const before = cpuOfBrowser(profile) ?? Number.NaN
          const measured = await withPeakMemory(profile, () =>
            page.evaluate((one) => (window as unknown as Here).photos.convertAll(one), handler),
          )
          return { ...measured, cpu: ((cpuOfBrowser(profile) ?? Number.NaN) - before) / files.length }
        })
        results[at]?.push(result)
      }
    }
    if (new Set(results.flat().map(({ bytes }) => bytes)).size !== 1) throw new Error('The results differ.')
    console.log(machine(load, [`Chromium ${version}`]))
    report(contenders, results, files)
  } finally {
    await server.close()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

async function writePhotos(page: Page, folder: string): Promise<string[]> {
  const motifs: string[] = []
  while (motifs.length < MOTIFS) motifs.push(await page.evaluate(() => (window as unknown as Here).photos.drawPhoto()))
  return Array.from({ length: PHOTOS }, (_, at) => {
    const file = join(folder, `${at}.jpg`)
    writeFileSync(file, motifs[at % MOTIFS] as string, 'base64')
    return file
  })
}

/** Writes the files of the quick variant, which are hard links to one file. */
function writeFiles(folder: string): string[] {
  const original = join(folder, 'original')
  writeFileSync(original, randomBytes(1e6))
  return Array.from({ length: QUICK_FILES }, (_, at) => {
    const file = join(folder, `${at}.jpg`)
    linkSync(original, file)
    return file
  })
}

function report(contenders: readonly string[], results: readonly (readonly Round[])[], files: readonly string[]): void {
  const bytes = files.reduce((sum, file) => sum + statSync(file).size, 0)
  console.log(`| ${files.length} files, ${Math.round(bytes / 1e6)} MB; medians | ${contenders.join(' | ')} |`)
  console.log(`|${' --- |'.repeat(contenders.length + 1)}`)
  const rows = [
    ['whole job, s', 'took', 1000, 'workerpool'],
    ['first result, s', 'firstResult', 1000, 'workerpool'],
    ['peak memory, MB', 'peak', 1e6, 'workerpool'],
    ['CPU per file, ms', 'cpu', 1, 'by hand'],
  ] as const
  for (const [title, key, unit, baseline] of rows) {
    const base = results[contenders.indexOf(baseline)]
    const cells = results.map((rounds) => {
      const ratios = rounds.map((round, i) => (round[key] / (base?.[i]?.[key] ?? 0)).toFixed(2))
      const value = (median(rounds.map((round) => round[key])) / unit).toFixed(key === 'peak' ? 0 : 1)
      return rounds === base ? value : `${value} (${ratios.join(', ')} times)`
    })
    console.log(`| ${title} | ${cells.join(' | ')} |`)
  }
}
