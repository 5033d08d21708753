// A plugin for Vite and rolldown. It removes the parts of dependencies that the product does not
// need, but that tree shaking keeps.
import type { Plugin } from 'rolldown'

const UNUSED = [
  // `Comlink.proxy`, which makes the page and the worker each contain the other's half of Comlink.
  { file: /comlink[\\/]dist[\\/]esm[\\/]comlink\.mjs/, part: /\["proxy", proxyTransferHandler\],/ },
  // Async iteration over stores, indexes and cursors.
  { file: /idb[\\/]build[\\/]index\.js/, part: /^const advanceMethodProps[\s\S]*(?=^export)/m },
  // Checks of argument types and of reuse. The only caller hashes a Uint8Array with a new instance.
  { file: /@noble[\\/]hashes[\\/]_md\.js/, part: /^ *(?:abytes|aexists|aoutput)\(.*\);$/gm },
]

export const slimDependencies: Plugin = {
  name: 'tabkeeper:slim-dependencies',
  transform: {
    filter: { id: UNUSED.map(({ file }) => file) },
    handler(code, id) {
      const part = UNUSED.find(({ file }) => file.test(id))?.part
      if (!part?.test(code)) throw new Error(`slim-dependencies.ts does not fit ${id}: it lacks ${part}.`)
      // The line breaks stay, so that the source map stays valid.
      return { code: code.replace(part, (text) => text.replace(/./g, '')), map: null }
    },
  },
}
