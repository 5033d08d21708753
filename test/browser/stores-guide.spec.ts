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

/** Forms whose fields have no initial value. Svelte writes such fields back when it mounts them. */
const SVELTE_FORM = `<script>
  import { valueStore } from 'tabkeeper/stores'
  import { keeper } from './app-keeper'
  const prefs = valueStore(keeper, '/prefs', {})
  const volume = valueStore(keeper, '/volume', null)
</script>
<label>Compact <input type="checkbox" bind:checked={$prefs.compact} /></label>
<label>Name <input bind:value={$prefs.name} /></label>
<label>Volume <input type="range" bind:value={$volume} /></label>`

const VUE_FORM = `<script setup>
import { valueStore } from 'tabkeeper/stores'
import { computed } from 'vue'
import { keeper } from './app-keeper'
import { useStore } from './use-store'
const [prefsStore, volumeStore] = [valueStore(keeper, '/prefs', {}), valueStore(keeper, '/volume', null)]
const [prefs, level] = [useStore(() => prefsStore), useStore(() => volumeStore)]
const field = (key) => computed({ get: () => prefs.value[key], set: (to) => prefsStore.set({ ...prefs.value, [key]: to }) })
const [compact, name] = [field('compact'), field('name')]
const volume = computed({ get: () => level.value, set: volumeStore.set })
</script>
<template>
  <label>Compact <input type="checkbox" v-model="compact" /></label>
  <label>Name <input v-model="name" /></label>
  <label>Volume <input type="range" v-model.number="volume" /></label>
</template>`

const vuePage = (file: string): string =>
  pageOf(`import { createApp } from 'vue'; import App from './${file}'; createApp(App).mount('main')`)
const sveltePage = (file: string): string =>
  pageOf(
    `import { mount } from 'svelte'; import App from './${file}'; mount(App, { target: document.querySelector('main') })`,
  )

const FILES: Readonly<Record<string, string>> = {
  'app-keeper.ts': keeper,
  'use-store.ts': useStore,
  'App.vue': vueApp,
  'App.svelte': svelteApp,
  'tsconfig.json': '{ "compilerOptions": { "verbatimModuleSyntax": true } }',
  'Form.vue': VUE_FORM,
  'Form.svelte': SVELTE_FORM,
  'Vue.html': vuePage('App.vue'),
  'Svelte.html': sveltePage('App.svelte'),
  'VueForm.html': vuePage('Form.vue'),
  'SvelteForm.html': sveltePage('Form.svelte'),
  'Writer.html': pageOf("import { keeper } from './app-keeper'; window.keeper = keeper"),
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
  const input = Object.keys(FILES).flatMap((name) => (name.endsWith('.html') ? join(root, name) : []))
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

  test(`${framework}: a form leaves the stored values alone when it mounts`, async ({ openPage }) => {
    const writer = await openPage(urlOf('Writer'))
    const stored = () =>
      writer.evaluate(async () => {
        await window.keeper.sync()
        const nodes = await Promise.all(['/prefs', '/volume'].map((path) => window.keeper.getData(path)))
        return nodes.map(({ data, stat }) => `${new TextDecoder().decode(data ?? undefined)} ${stat.version}`)
      })
    await writer.waitForFunction(() => window.keeper !== undefined)
    await writer.evaluate(async () => {
      await window.keeper.create('/prefs', '{"compact":true,"name":"Ann","city":"Oslo"}')
      await window.keeper.create('/volume', '10')
    })
    const form = await openPage(urlOf(`${framework}Form`))
    await expect(form.getByLabel('Compact')).toBeChecked()
    await expect(form.getByLabel('Name')).toHaveValue('Ann')
    await expect(form.getByLabel('Volume')).toHaveValue('10')
    await form.getByLabel('Compact').uncheck()
    await expect.poll(stored).toEqual(['{"compact":false,"name":"Ann","city":"Oslo"} 1', '10 0'])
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
