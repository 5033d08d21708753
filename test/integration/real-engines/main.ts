// Runs jobs with the default options on two real engines in Web Workers: transformers.js, which
// stays broken after a bad input, and ffmpeg.wasm, which wears out. `npm run test:real-engines`
// installs them in a temporary folder. The first brings ONNX Runtime, which guide.ts uses.
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Page } from '@playwright/test'
import type { Keeper } from '../../../src/index.ts'
import { launchChromium } from '../../browser/chromium.ts'
import { serveApplication } from '../engines/site.ts'
import { npmInstall } from '../package/run.ts'
import { followGuide } from './guide.ts'
import { tinyModel } from './tiny-model.ts'

const ENGINES = ['@huggingface/transformers@4.3.2', '@ffmpeg/core@0.12.10']
const JOB_TIMEOUT = 300_000

const EMBED = `import { serveTasks } from './node_modules/tabkeeper/lib/index.js'
import { AutoModel, env, Tensor } from './node_modules/@huggingface/transformers/dist/transformers.js'

// By default the engine downloads its models and its wasm from other sites.
Object.assign(env, { allowRemoteModels: false, allowLocalModels: true, useBrowserCache: false, useWasmCache: false })
const runtime = location.origin + '/node_modules/onnxruntime-web/dist/ort-wasm-simd-threaded.asyncify'
env.backends.onnx.wasm.wasmPaths = { mjs: runtime + '.mjs', wasm: runtime + '.wasm' }

serveTasks({
  async embed(ids, { setup }) {
    const model = await setup(() => AutoModel.from_pretrained('tiny', { device: 'wasm', dtype: 'fp32' }))
    const output = await model({ input_ids: new Tensor('int64', BigInt64Array.from(ids, BigInt), [1, ids.length]) })
    return output.last_hidden_state.data.reduce((sum, one) => sum + one)
  },
})
`

const RENDER = `import { serveTasks } from './node_modules/tabkeeper/lib/index.js'
import createCore from './node_modules/@ffmpeg/core/dist/esm/ffmpeg-core.js'

serveTasks({
  async render(width, { setup }) {
    const core = await setup(() => createCore())
    const status = core.exec('-f', 'lavfi', '-i', 'color=red:size=' + width + 'x2', '-frames:v', '1', 'out.bmp')
    core.reset()
    if (status !== 0) throw new Error('ffmpeg has exited with ' + status)
    const image = core.FS.readFile('out.bmp')
    core.FS.unlink('out.bmp')
    return new DataView(image.buffer).getInt32(18, true)
  },
})
`

/** Runs a job with the handler of this name, whose module has the same name. */
async function runJob(page: Page, name: string, inputs: readonly unknown[]) {
  const ended = await page.evaluate(
    async ([name, inputs, timeout]) => {
      const application = window as unknown as { readonly opened: Promise<void>; readonly keeper: Keeper }
      await application.opened
      const queue = application.keeper.queue(name)
      let started = 0
      await queue.worker(() => {
        started++
        return new Worker(`./${name}.js`, { type: 'module' })
      })
      const job = await queue.map(name, inputs)
      const results: unknown[] = inputs.map(() => null)
      let end = ''
      try {
        for await (const { index, value } of job.results({ signal: AbortSignal.timeout(timeout) }))
          results[index] = value
      } catch (error) {
        end = `; ${String(error)}`
      }
      const failed = (await job.failures()).map(({ index }) => index)
      return { results, failed, started, end, report: await job.report() }
    },
    [name, inputs, JOB_TIMEOUT] as const,
  )
  const { report, started, end } = ended
  console.log(`${name}: ${report.done} of ${inputs.length} done in ${started} Web Workers (${report.reason}${end})`)
  return ended
}

async function check(page: Page): Promise<void> {
  // Each bad input breaks its engine, and a good one follows it, or another bad one.
  const bad = [10, 12, 60, 61, 150]
  const texts = Array.from({ length: 200 }, (_, n) => (bad.includes(n) ? [1, 2, 3] : [n, 1, 2, 3]))
  const embedded = await runJob(page, 'embed', texts)
  const sums = texts.map((_, n) => (bad.includes(n) ? null : n + 6))
  assert.deepEqual(embedded.results, sums)
  assert.deepEqual(embedded.failed, bad)
  assert.equal(embedded.started, 1 + bad.length, 'each bad input costs one Web Worker')

  const widths = Array.from({ length: 300 }, (_, n) => 2 + 2 * n)
  const rendered = await runJob(page, 'render', widths)
  assert.deepEqual(rendered.results, widths)
  // With one Web Worker the engine has not broken, and the test has shown nothing.
  assert.ok(rendered.started > 1 && rendered.started <= 7, `${rendered.started} Web Workers`)
}

const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-real-engines-'))
try {
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  // The scripts and the optional packages are for native builds, which a page does not use.
  await npmInstall(['--ignore-scripts', '--omit=optional', ...ENGINES], folder)
  mkdirSync(join(folder, 'models/tiny/onnx'), { recursive: true })
  writeFileSync(join(folder, 'models/tiny/config.json'), '{ "model_type": "bert" }')
  writeFileSync(join(folder, 'models/tiny/onnx/model.onnx'), tinyModel(4))
  writeFileSync(join(folder, 'embed.js'), EMBED)
  writeFileSync(join(folder, 'render.js'), RENDER)
  const site = await serveApplication(fileURLToPath(new URL('../../..', import.meta.url)), folder)
  try {
    const browser = await launchChromium(join(folder, 'profile'))
    const page = await browser.newPage()
    await page
      .goto(`${site.url}?ensemble=engines`)
      .then(() => check(page))
      .finally(() => browser.close())
    await followGuide(folder, site.url)
  } finally {
    await site.close()
  }
} finally {
  rmSync(folder, { recursive: true, force: true })
}
