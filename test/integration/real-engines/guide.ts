// Runs the programs of the guide to engines on ONNX Runtime, with WebGPU on SwiftShader.
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type BrowserContext, chromium, expect } from '@playwright/test'
import { chromiumArgs, findWholeChromium } from '../../browser/chromium.ts'
import { blocksOf } from '../../fixtures/documents.ts'
import { tinyModel } from './tiny-model.ts'

const BLOCKS = blocksOf('test/integration/real-engines/guide.ts', 'docs/guides/engines.md', 4)
const NAMES = ['embed', 'jobs', 'loading', 'gpu']
const MODEL = tinyModel(4)

function writePrograms(folder: string): void {
  mkdirSync(join(folder, 'guide'))
  for (const [at, name] of NAMES.entries()) {
    const code = (BLOCKS[at] ?? '')
      .replace("'tabkeeper'", "'/node_modules/tabkeeper/lib/index.js'")
      .replace("'onnxruntime-web'", "'/node_modules/onnxruntime-web/dist/ort.bundle.min.mjs'")
    writeFileSync(join(folder, `guide/${name}.js`), code)
    writeFileSync(join(folder, `guide/${name}.html`), `<!doctype html><script type="module" src="${name}.js"></script>`)
  }
  mkdirSync(join(folder, 'models'), { recursive: true })
  writeFileSync(join(folder, 'models/embed-2.onnx'), MODEL)
}

async function check(context: BrowserContext, site: string): Promise<void> {
  async function open(name: string) {
    const page = await context.newPage()
    const lines: string[] = []
    page.on('console', (message) => message.type() === 'log' && lines.push(message.text()))
    page.on('pageerror', (error) => lines.push(String(error)))
    await page.goto(new URL(`/guide/${name}.html`, site).href)
    return { page, lines, printed: expect.poll(() => lines, { timeout: 120_000 }) }
  }
  let downloads = 0
  context.on('request', (request) => request.url().endsWith('.onnx') && downloads++)

  const loading = await open('loading')
  // The runtime arrives only after another page has seen the progress.
  await context.route(/\.wasm$/, (route) =>
    loading.printed.toContain(`loaded ${MODEL.length} bytes`).then(() => route.continue()),
  )
  const jobs = await open('jobs')
  await jobs.printed.toEqual(['1 x 4: 1,2,3,4', '1 x 4: 5,2,3,4'])
  assert.equal(downloads, 1, 'one model serves both jobs')
  await jobs.page.close()

  const first = await open('gpu')
  await first.printed.toEqual(['this tab works with a GPU'])
  const second = await open('gpu')
  const waiting = async () => (await navigator.locks.query()).pending?.map(({ name }) => name)
  await expect.poll(() => second.page.evaluate(waiting), { timeout: 60_000 }).toContain('embedding-worker')
  assert.deepEqual(second.lines, [])
  await first.page.close()
  await second.printed.toEqual(['this tab works with a GPU'])
  console.log('guide: its programs do what it says')
}

/** `site` serves `folder`, in which the library and onnxruntime-web are installed. */
export async function followGuide(folder: string, site: string): Promise<void> {
  writePrograms(folder)
  const { executablePath } = await findWholeChromium()
  const withGpu = chromiumArgs().filter((one) => one !== '--disable-gpu')
  const args = [...withGpu, '--enable-unsafe-webgpu', '--use-webgpu-adapter=swiftshader']
  const browser = await chromium.launch({ executablePath, args })
  try {
    await check(await browser.newContext(), site)
  } finally {
    await browser.close()
  }
}
