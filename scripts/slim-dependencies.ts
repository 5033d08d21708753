// A plugin for Vite and rolldown. It removes the parts of dependencies that the product does not
// need, but that tree shaking keeps.
import type { Plugin } from 'rolldown'

const COMLINK = /comlink[\\/]dist[\\/]esm[\\/]comlink\.mjs/
const STRINGIFY = /devalue[\\/]src[\\/]stringify\.js/

const UNUSED = [
  // `Comlink.proxy`, which makes the page and the worker each contain the other's half of Comlink.
  { file: COMLINK, part: /\["proxy", proxyTransferHandler\],/ },
  // The page only calls the worker's methods: it sets no property, and constructs nothing.
  { file: COMLINK, part: /case "(?:SET|CONSTRUCT|ENDPOINT)"[\s\S]*?break;/g },
  { file: COMLINK, part: /^ {8}(?:set|construct)\(_target[\s\S]*?^ {8}\},/gm },
  // Async iteration over stores, indexes and cursors.
  { file: /idb[\\/]build[\\/]index\.js/, part: /^const advanceMethodProps[\s\S]*(?=^export)/m },
  // Checks of argument types and of reuse. The only caller hashes a Uint8Array with a new instance.
  { file: /@noble[\\/]hashes[\\/]_md\.js/, part: /^ *(?:abytes|aexists|aoutput)\(.*\);$/gm },
  // Promises, which only `stringifyAsync` accepts, and the option `operations`.
  { file: STRINGIFY, part: /^\t{3}const prev_keys = [\s\S]*?^\t{3}str\.catch\(.*$/m },
  { file: /devalue[\\/]src[\\/]operations\.js/, part: /^\tconst merged = [\s\S]*?^\treturn merged;$/m },
  // The path to a refused value. The Copier has refused such a value before, with its own path.
  { file: STRINGIFY, part: /^\t\tconst path = format_path\([\s\S]*?^\t\t\}\);$/m },
  { file: STRINGIFY, part: /(?<=new DevalueError\(message), path, thing, value/ },
  { file: STRINGIFY, part: /^\t+keys\.(?:push|pop)\(.*\);$/gm },
  { file: /devalue[\\/]src[\\/]utils\.js/, part: /^\t\tthis\.(?:path|value|root) = .*;$/gm },
]

export const slimDependencies: Plugin = {
  name: 'tabkeeper:slim-dependencies',
  transform: {
    filter: { id: UNUSED.map(({ file }) => file) },
    handler(code, id) {
      let rest = code
      for (const { part } of UNUSED.filter(({ file }) => file.test(id))) {
        if (rest.search(part) < 0) throw new Error(`slim-dependencies.ts does not fit ${id}: it lacks ${part}.`)
        // The line breaks stay, so that the source map stays valid.
        rest = rest.replace(part, (text) => text.replace(/./g, ''))
      }
      return { code: rest, map: null }
    },
  },
}
