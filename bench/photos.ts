import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Page } from '@playwright/test'
import { build, preview } from 'vite'
import { simplePeer } from '../scripts/simple-peer.ts'
import { workerTexts } from '../scripts/worker-texts.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { withPeakMemory } from '../test/fixtures/browser-memory.ts'
import type { Conversion, PhotosPage } from './pages/photos/page.ts'
import { machine, median } from './report.ts'

const PHOTOS = 60
/** So many of the photos differ. Each is still a file of its own. */
const MOTIFS = 6
const WAYS = ['addAll', 'map'] as const

type Here = Window & { photos: PhotosPage }
type Round = Conversion & { readonly peak: number }

/**
 * Converts JPEGs from the disk to WebP in two Web Workers: by workerpool and by one tab, in turns,
 * each time in a new browser. A number after the command sets the rounds, and `addAll` or `map`
 * chooses one of the tab's ways.
 */
export async function benchPhotos(): Promise<void> {
  const words = process.argv.slice(3)
  const isCount = (word: string): boolean => /^[1-9]\d*$/.test(word)
  const unknown = words.find((word) => !isCount(word) && !WAYS.some((way) => way === word))
  if (unknown !== undefined) throw new RangeError(`"${unknown}" is no number of rounds, nor ${WAYS.join(' or ')}.`)
  const rounds = Number(words.find(isCount) ?? 3)
  const ways = WAYS.filter((way) => words.includes(way) || words.every(isCount))
  const contenders = ['workerpool', ...ways] as const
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
    const files = await inNewBrowser((page) => writePhotos(page, folder))
    const results = contenders.map((): Round[] => [])
    for (let round = 0; round < rounds; round++) {
      for (const [at, name] of contenders.entries()) {
        const result = await inNewBrowser(async (page, profile) => {
          await page.setInputFiles('input', files)
          return withPeakMemory(profile, () =>
            page.evaluate((one) => (window as unknown as Here).photos.convertAll(one), name),
          )
        })
        results[at]?.push(result)
      }
    }
    if (new Set(results.flat().map(({ bytes }) => bytes)).size !== 1) throw new Error('The results differ.')
    console.log(machine(load, [`Chromium ${version}`]))
    report(
      contenders,
      results,
      files.reduce((sum, file) => sum + statSync(file).size, 0),
    )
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

function report(contenders: readonly string[], results: readonly (readonly Round[])[], bytes: number): void {
  console.log(`| ${PHOTOS} photos, ${Math.round(bytes / 1e6)} MB; medians | ${contenders.join(' | ')} |`)
  console.log(`|${' --- |'.repeat(contenders.length + 1)}`)
  const rows = [
    ['whole job, s', 'took', 1000],
    ['first result, s', 'firstResult', 1000],
    ['peak memory, MB', 'peak', 1e6],
  ] as const
  for (const [title, key, unit] of rows) {
    const cells = results.map((rounds, at) => {
      const ratios = rounds.map((round, i) => (round[key] / (results[0]?.[i]?.[key] ?? 0)).toFixed(2))
      const value = (median(rounds.map((round) => round[key])) / unit).toFixed(key === 'peak' ? 0 : 1)
      return at === 0 ? value : `${value} (${ratios.join(', ')} times)`
    })
    console.log(`| ${title} | ${cells.join(' | ')} |`)
  }
}
