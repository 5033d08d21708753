// Compiles the programs of the guide to Vue and Svelte with those frameworks, and uses them in tabs.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type InlineConfig, type PreviewServer, preview } from 'vite'
import { blocksOf } from '../fixtures/documents.ts'
import { buildPackage } from '../fixtures/prebuilt.ts'
import { expect, test } from './fixtures.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
// This folder is within the package, so `tabkeeper` resolves through its `exports`.
const root = join(top, `out/stores-guide-${process.pid}`)

const [keeper = '', useStore = '', vueApp = '', svelteApp = ''] = blocksOf(
  'test/browser/stores-guide.spec.ts',
  'docs/guides/stores.md',
  4,
)

const pageOf = (script: string): string =>
  `<!doctype html><link rel="icon" href="data:,"><main></main><script type="module">${script}</script>`

const FILES: Readonly<Record<string, string>> = {
  'app-keeper.ts': keeper,
  'use-store.ts': useStore,
  'App.vue': vueApp,
  'App.svelte': svelteApp,
  'tsconfig.json': '{ "compilerOptions": { "verbatimModuleSyntax": true } }',
  'Vue.html': pageOf("import { createApp } from 'vue'; import App from './App.vue'; createApp(App).mount('main')"),
  'Svelte.html': pageOf(
    "import { mount } from 'svelte'; import App from './App.svelte'; mount(App, { target: document.querySelector('main') })",
  ),
}

let server: PreviewServer | undefined
const urlOf = (framework: string): string => `${server?.resolvedUrls?.local[0]}${framework}.html`

test.beforeAll(async () => {
  // Every shard loads this file, so the compilers load only when they are needed.
  const { svelte } = await import('@sveltejs/vite-plugin-svelte')
  const { default: vue } = await import('@vitejs/plugin-vue')
  await buildPackage()
  mkdirSync(root, { recursive: true })
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(root, name), text)
  const config: InlineConfig = { root, configFile: false, logLevel: 'error', preview: { host: '127.0.0.1', port: 0 } }
  const input = [join(root, 'Vue.html'), join(root, 'Svelte.html')]
  await build({ ...config, plugins: [vue(), svelte({ configFile: false })], build: { rolldownOptions: { input } } })
  server = await preview(config)
})

test.afterAll(async () => {
  await server?.close()
  rmSync(root, { recursive: true, force: true })
})

for (const framework of ['Vue', 'Svelte']) {
  test(`${framework}: a bound text field never sets typing back, and shows in another tab`, async ({ openPage }) => {
    const [a, b] = await Promise.all([openPage(urlOf(framework)), openPage(urlOf(framework))])
    const field = a.getByLabel('Title')
    await expect(field).toHaveValue('Squares')
    // The field records every value that the framework assigns in place of what was typed.
    const setbacks = await field.evaluateHandle((input: HTMLInputElement) => {
      const found: string[] = []
      const own = Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, 'value')
      Object.defineProperty(input, 'value', {
        get: () => own?.get?.call(input),
        set(value: string) {
          if (value !== input.value) found.push(value)
          own?.set?.call(input, value)
        },
      })
      return found
    })
    const text = `<b>Plans</b> ${'for May, '.repeat(12)}`
    await field.clear()
    await field.pressSequentially(text)
    await expect(b.getByLabel('Title')).toHaveValue(text)
    await expect(field).toHaveValue(text)
    expect(await setbacks.jsonValue()).toEqual([])
    await b.getByLabel('Title').fill('Done')
    await expect(field).toHaveValue('Done')
    expect(await setbacks.jsonValue()).toEqual(['Done'])
  })

  test(`${framework}: both tabs follow a job, also after a reload and a change of its id`, async ({ openPage }) => {
    const [a, b] = await Promise.all([openPage(urlOf(framework)), openPage(urlOf(framework))])
    await a.getByRole('button', { name: 'Start' }).click()
    for (const page of [a, b]) await expect(page.locator('p')).toHaveText('1 4 9 16 25 36')
    await expect(b.locator('progress')).toHaveJSProperty('position', 1)
    await a.reload()
    await expect(a.locator('p')).toHaveText('1 4 9 16 25 36')
    await a.getByLabel('Up to').fill('2')
    await expect(a.locator('p')).toHaveText('')
    await a.getByRole('button', { name: 'Start' }).click()
    await expect(a.locator('p')).toHaveText('1 4')
  })
}
