// `npm run build && npx vite build examples/extension` writes the extension into out/extension.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vite'

const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url))

export default defineConfig({
  plugins: [
    {
      name: 'manifest',
      buildStart() {
        this.emitFile({ type: 'asset', fileName: 'manifest.json', source: readFileSync(pathOf('manifest.json')) })
      },
    },
  ],
  build: {
    outDir: pathOf('../../out/extension'),
    emptyOutDir: true,
    chunkSizeWarningLimit: 1500,
    rolldownOptions: {
      input: { background: pathOf('background.ts'), popup: pathOf('popup.html') },
      output: { entryFileNames: '[name].js' },
    },
  },
})
