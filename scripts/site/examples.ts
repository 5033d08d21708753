import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'vite'
import { EXAMPLES, top } from './contents.ts'

// biome-ignore lint/suspicious/noTemplateCurlyInString: this is source text of the examples.
const OWN_SIGNALING = "`${location.origin.replace('http', 'ws')}/signal`"

/** A static host has neither the examples' API nor their signaling server at `/signal`. */
const forStaticHost = (signal: string | undefined): Plugin => ({
  name: 'tabkeeper:static-examples',
  enforce: 'pre',
  transform(code, id) {
    if (!/\/examples\/[^/]+\/main\.tsx?$/.test(id)) return null
    const served = code.replace("'/api/visitors'", "'../visitors.json'")
    return signal === undefined ? served : served.replace(OWN_SIGNALING, () => JSON.stringify(signal))
  },
})

/** Builds the examples into `outDir`. `signal` is the address of their signaling server. */
export async function buildExamples(outDir: string, signal: string | undefined): Promise<void> {
  const root = fileURLToPath(new URL('examples', top))
  const input = ['.', ...EXAMPLES].map((name) => join(root, name, 'index.html'))
  await build({
    root,
    base: './',
    logLevel: 'error',
    plugins: [forStaticHost(signal)],
    // Another `npm start` may be serving this folder.
    build: { outDir, emptyOutDir: false, target: 'es2022', rolldownOptions: { input } },
  })
  writeFileSync(join(outDir, 'visitors.json'), JSON.stringify({ visitors: 1729 }))
}
