import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'vite'

/** Builds the library for a page, with its workers and lazy chunks. */
export async function buildPage(source: string, outDir: string): Promise<void> {
  // Some releases embed the text of their workers, which a plugin of that commit provides.
  const texts = join(source, 'scripts/worker-texts.ts')
  const plugins = existsSync(texts) ? [(await import(pathToFileURL(texts).href)).workerTexts()] : []
  await build({
    root: source,
    plugins,
    configFile: false,
    base: './',
    logLevel: 'warn',
    worker: { format: 'es', rolldownOptions: { output: { entryFileNames: '[name].js' } } },
    build: {
      outDir,
      emptyOutDir: true,
      target: 'es2022',
      minify: true,
      modulePreload: false,
      chunkSizeWarningLimit: 1000,
      rolldownOptions: {
        input: join(source, 'src/index.ts'),
        preserveEntrySignatures: 'strict',
        output: { entryFileNames: 'tabkeeper.js', chunkFileNames: '[name].js', assetFileNames: '[name][extname]' },
      },
    },
  })
}
