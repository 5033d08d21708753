// Looks for interfaces and functions that a browser of the README's list lacks, by the names in the
// shipped files and MDN's tables of browsers.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, join } from 'node:path'
import type { CompatData, Identifier, SimpleSupportStatement } from '@mdn/browser-compat-data'
import { parseAst } from 'rolldown/parseAst'

/** What pages and their Workers load. What these import is looked at, too. */
const ENTRIES = ['index.js', 'react.js', 'stores.js', 'inspector.js', 'testing.js', 'worker.js', 'timers.js']

/** What some browser lacks, and why it may be used all the same. */
const GUARDED: Readonly<Record<string, string>> = {
  'Symbol.dispose': 'src/keeper/async-dispose.ts defines it',
  'Symbol.asyncDispose': 'src/keeper/async-dispose.ts defines it',
  SuppressedError: 'the compiled `using` makes an Error of this name where it is missing',
  '.peerIdentity': 'simple-peer looks at its type first',
  'Uint8Array.fromBase64': 'devalue decodes by itself where it is missing',
  '.fromBase64': 'the same, in the question whether it is there',
  '.toBase64': 'devalue encodes by itself where it is missing',
  'Uint8Array.fromHex': '@noble/hashes decodes by itself where it is missing',
  '.fromHex': 'the same, in the question whether it is there',
  '.toHex': '@noble/hashes encodes by itself where it is missing',
  '.prerendering': 'it is only read, and browsers without it prerender no page',
  '.dispatch': "an export of the dispatcher's chunk, not a method of the platform",
  '.relayProtocol': 'it is only read, as a second sign of TURN beside the type of the candidate',
  '.createWritable': 'src/keeper/secret/free-space.ts catches the error, and then uses the reported quota',
  Temporal: 'devalue reads such a value only if a browser that has it has made it',
}

const BROWSERS = ['chrome', 'firefox', 'safari'] as const
type Versions = Readonly<Record<(typeof BROWSERS)[number], number>>

/** The oldest versions that the README names. */
function versionsOf(readme: string): Versions {
  const found = /Chrome and Edge need version ([\d.]+), Firefox ([\d.]+), Safari ([\d.]+\d)/.exec(
    readme.replace(/\s+/g, ' '),
  )
  if (found === null) throw new Error('The README does not say which browsers are needed.')
  const [, chrome, firefox, safari] = found.map(Number)
  return { chrome, firefox, safari } as Versions
}

const isThere = (
  statements: SimpleSupportStatement | readonly SimpleSupportStatement[] | undefined,
  oldest: number,
): boolean =>
  [statements ?? []]
    .flat()
    .some(
      ({ version_added: added, version_removed: removed, flags, prefix, alternative_name: other }) =>
        typeof added === 'string' &&
        Number.parseFloat(added.replace('≤', '')) <= oldest &&
        !(typeof removed === 'string' && Number.parseFloat(removed) <= oldest) &&
        flags === undefined &&
        prefix === undefined &&
        other === undefined,
    )

/**
 * Says of a name which browsers lack it. `URL.parse` is looked up as it is. A method of an object,
 * whose class no bundle tells, counts as there if any class has had one of its name.
 */
class Platform {
  readonly #lacks = new Map<string, string>()
  readonly #old = new Set<string>()

  constructor({ api, javascript }: CompatData, oldest: Versions) {
    const learn = (name: string, feature: unknown): void => {
      const { __compat: compat } = feature as Identifier
      if (compat === undefined) return
      const lacking = BROWSERS.filter((browser) => !isThere(compat.support[browser] as never, oldest[browser]))
      if (lacking.length === 0) this.#old.add(name)
      else this.#lacks.set(name, lacking.map((browser) => `${browser} ${oldest[browser]}`).join(', '))
    }
    for (const [owner, members] of [...Object.entries(api ?? {}), ...Object.entries(javascript['builtins'] ?? {})]) {
      learn(owner, members)
      // As in `globalThis.fetch`.
      learn(`.${owner}`, members)
      for (const [key, member] of Object.entries(members)) {
        if (key === '__compat' || key.endsWith('_event')) continue
        const name = key.replace(/_static$/, '')
        learn(`${owner}.${name}`, member)
        learn(`.${name}`, member)
      }
    }
  }

  lacking(name: string): string | null {
    return this.#old.has(name) ? null : (this.#lacks.get(name) ?? null)
  }
}

interface Node {
  readonly type: string
  readonly [key: string]: unknown
}

/**
 * The names that a module uses (`URL`, `URL.parse`, `.parse`), those that it defines itself, and
 * the files that it imports.
 */
function namesIn(code: string): {
  readonly names: ReadonlySet<string>
  readonly own: ReadonlySet<string>
  readonly imports: readonly string[]
} {
  const names = new Set<string>()
  const own = new Set<string>()
  const imports: string[] = []
  const visit = (node: Node): void => {
    const { type, object, property, key, source, name, left, id, local } = node as Node &
      Record<string, Node | undefined>
    if (source?.type === 'Literal') imports.push(String(source['value']))
    if (type === 'Identifier') names.add(String(name))
    if (type === 'MemberExpression' && !node['computed'] && property?.type === 'Identifier') {
      names.add(`.${property['name']}`)
      if (object?.type === 'Identifier') names.add(`${object['name']}.${property['name']}`)
    }
    if (key?.type === 'Identifier' && !node['computed']) own.add(`.${key['name']}`)
    if (left?.type === 'MemberExpression' && !left['computed']) own.add(`.${(left['property'] as Node)['name']}`)
    const declared = id ?? local
    if (declared?.type === 'Identifier') own.add(String(declared['name']))
    for (const [field, value] of Object.entries(node)) {
      // The name of a member is no variable.
      if ((field === 'property' || field === 'key') && !node['computed']) continue
      for (const one of [value].flat() as (Node | null)[]) if (typeof one?.type === 'string') visit(one)
    }
  }
  visit(parseAst(code) as unknown as Node)
  return { names, own, imports }
}

/** Throws if the built files in `lib` use what a browser lacks that the README names. */
export function checkBrowserNames(lib: string, readme: string): void {
  const data = createRequire(import.meta.url).resolve('@mdn/browser-compat-data')
  const platform = new Platform(JSON.parse(readFileSync(data, 'utf8')), versionsOf(readme))
  const files = new Set(ENTRIES)
  const own = new Set<string>()
  const usedIn = new Map<string, string>()
  for (const file of files) {
    const found = namesIn(readFileSync(join(lib, file), 'utf8'))
    for (const path of found.imports) if (path.startsWith('./')) files.add(basename(path))
    for (const name of found.own) own.add(name)
    for (const name of found.names) usedIn.set(name, file)
  }
  const lacking = [...usedIn]
    .filter(([name]) => !own.has(name) && platform.lacking(name) !== null)
    .map(([name, file]) => ({ name, text: `${name} in ${file}: not in ${platform.lacking(name)}` }))
  const unguarded = lacking.filter(({ name }) => !Object.hasOwn(GUARDED, name))
  if (unguarded.length > 0)
    throw new Error(
      `Browsers that the README names lack these. Do without them, or guard each use and say so in test/integration/package/browser-names.ts:\n${unguarded.map(({ text }) => text).join('\n')}`,
    )
  const unused = Object.keys(GUARDED).filter((name) => !lacking.some((one) => one.name === name))
  if (unused.length > 0) throw new Error(`No browser lacks these, or they are not used any more: ${unused.join(', ')}.`)
}
