import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'

const top = join(dirname(fileURLToPath(import.meta.url)), '../..')

interface Module {
  readonly imports: readonly string[]
  readonly deterministic?: boolean
}
const table = JSON.parse(readFileSync(join(top, 'modules.json'), 'utf8')) as {
  readonly modules: Readonly<Record<string, Module>>
  readonly roots: Readonly<Record<string, Module>>
}

/** Names that do not tell what a file is for. */
const EMPTY_NAMES = /^(?:utils?|helpers?|common|misc|shared|manager|.*-(?:utils?|helpers?|manager))\./

/** Returns a path relative to the checkout, with forward slashes on every platform. */
const fromTop = (path: string): string => relative(top, path).replaceAll('\\', '/')

function sources(dir: string): string[] {
  return readdirSync(join(top, dir), { recursive: true, encoding: 'utf8', withFileTypes: true })
    .filter((entry) => entry.isFile() && /\.(?:ts|mjs)$/.test(entry.name))
    .filter((entry) => !/node_modules|\.cache/.test(fromTop(entry.parentPath)))
    .map((entry) => fromTop(join(entry.parentPath, entry.name)))
    .sort()
}

/** Returns the text of a file without its comment lines. */
const codeOf = (path: string): string => readFileSync(join(top, path), 'utf8').replaceAll(/^\s*(?:\/\/|\/?\*).*$/gm, '')

/** Lists the calls in these files that match the pattern. */
const callsIn = (paths: readonly string[], pattern: RegExp): string[] =>
  paths.flatMap((path) => [...codeOf(path).matchAll(pattern)].map(([call]) => `${path}: ${call}`))

/** All modules that a file imports, by `import`, `export … from`, `import()` or in a type. */
function imported(path: string, without: RegExp | string = ''): string[] {
  const text = codeOf(path).replaceAll(without, '')
  return [...text.matchAll(/(?:\bfrom|\bimport)\s*\(?\s*['"]([^'"\n]+)['"]/g)].map((match) => match[1] as string)
}

/** Returns the paths of the files that these imports of a file name. Packages are left out. */
const resolved = (path: string, names: readonly string[]): string[] =>
  names.filter((name) => name.startsWith('.')).map((name) => fromTop(join(top, dirname(path), name)))

/** Returns the files whose code a file imports, statically or dynamically, without type imports. */
const codeImportedBy = (path: string): string[] =>
  resolved(path, imported(path, /\b(?:import|export)\s+type\b[^'"]*['"][^'"]+['"]|\btypeof import\([^)]*\)/g))

/** Returns a file, and all files that it imports directly or indirectly. */
function reachableFrom(path: string, imports: ReadonlyMap<string, readonly string[]>): Set<string> {
  const found = new Set([path])
  for (const one of found) for (const next of imports.get(one) ?? []) found.add(next)
  return found
}

/**
 * The first circle that is found among names, each of which leads to others. Null: there is none.
 */
function findCircle(names: Iterable<string>, next: (name: string) => readonly string[]): string | null {
  const seen = new Set<string>()
  const visit = (name: string, above: readonly string[]): string | null => {
    if (above.includes(name)) return [...above.slice(above.indexOf(name)), name].join(' → ')
    if (seen.has(name)) return null
    const way = [...above, name]
    const found = next(name).reduce<string | null>((circle, one) => circle ?? visit(one, way), null)
    seen.add(name)
    return found
  }
  return [...names].reduce<string | null>((circle, name) => circle ?? visit(name, []), null)
}

/** The module or root folder of a path of this project. */
function moduleOf(path: string): string {
  const [first, second = ''] = path.split('/')
  if (first !== 'src') return first ?? ''
  return second.includes('.') ? path : second
}

/** Lists the imports of a file that modules.json does not allow. */
function forbidden(path: string, names = imported(path)): string[] {
  const own = moduleOf(path)
  const allowed = (table.modules[own] ?? table.roots[own])?.imports
  if (!allowed) return [`${path}: ${own} is not in modules.json`]
  return resolved(path, names)
    .map(moduleOf)
    .filter((target) => target !== own && !allowed.includes(target))
    .map((target) => `${path} imports ${target}`)
}

const product = [...sources('src'), ...sources('workers'), ...sources('demo')]
const everything = [...product, ...sources('test'), ...sources('bench'), ...sources('scripts')]

describe('modules.json', () => {
  test('agrees with the settings of the compiler', () => {
    execFileSync(process.execPath, [join(top, 'scripts/modules.mjs'), '--check'], { stdio: 'pipe' })
  })

  test('names modules whose README says which file to read first', () => {
    const isIntroduced = (name: string): boolean =>
      /^Start with .*?\.ts\)/ms.test(readFileSync(join(top, 'src', name, 'README.md'), 'utf8'))
    expect(Object.keys(table.modules).filter((name) => !isIntroduced(name))).toEqual([])
  })

  test('contains no circular imports', () => {
    expect(findCircle(Object.keys(table.modules), (name) => table.modules[name]?.imports ?? [])).toBeNull()
  })

  test('allows every import that a source file makes', () => {
    expect(product.length).toBeGreaterThan(20)
    expect(product.flatMap((path) => forbidden(path))).toEqual([])
  })

  test.each([
    ['task-model', ['task-dispatcher', 'task-client', 'task-worker', 'tasks']],
    ['task-dispatcher', ['task-client', 'task-worker', 'tasks']],
    ['task-client', ['task-dispatcher', 'task-worker', 'tasks']],
    ['task-worker', ['task-dispatcher', 'tasks']],
  ])('forbids %s to import %j', (module, others) => {
    const path = `src/${module}/one.ts`
    const names = others.map((other) => `../${other}/two.ts`)
    expect(forbidden(path, names)).toEqual(others.map((other) => `${path} imports ${other}`))
  })

  test('keeps pure modules free of packages with side effects', () => {
    const outside = product
      .filter((path) => ['base', 'jute', 'zab', 'tree', 'sessions'].includes(moduleOf(path)))
      .flatMap((path) => imported(path).map((name) => [path, name] as const))
      .filter(([, name]) => !/^(?:\.|@noble\/|@scure\/|fastest-levenshtein$|p-limit$)/.test(name))
    expect(outside).toEqual([])
  })
})

describe('files', () => {
  test('have descriptive names', () => {
    expect(everything.filter((path) => EMPTY_NAMES.test(basename(path)))).toEqual([])
  })

  test('have no circular runtime dependencies', () => {
    // In src/zab a phase begins the next one, and each of them may end in an election.
    const files = product.filter((path) => moduleOf(path) !== 'zab')
    expect(findCircle(files, (path) => codeImportedBy(path).filter((one) => files.includes(one)))).toBeNull()
  })

  test.each([
    ['the task queue', /^task/],
    ['the keeper and its tab', /^(keeper|tab|lifecycle)$/],
  ])('of %s form no import circle of more than five, even with type and lazy imports', (_, modules) => {
    const files = product.filter((path) => modules.test(moduleOf(path)))
    const imports = new Map(files.map((path) => [path, resolved(path, imported(path))]))
    const reachable = new Map(files.map((path) => [path, reachableFrom(path, imports)]))
    const circleOf = (path: string): string[] =>
      [...(reachable.get(path) ?? [])].filter((other) => reachable.get(other)?.has(path))
    expect(files.length).toBeGreaterThan(100)
    expect(files.map(circleOf).find((circle) => circle.length > 5)).toBeUndefined()
  })

  test('of deterministic modules read no clock and no random numbers', () => {
    const files = product.filter((path) => table.modules[moduleOf(path)]?.deterministic)
    expect(callsIn(files, /(?<![.\w])(?:Math\.random|Date\.now|performance\.now|new Date)\(\)/g)).toEqual([])
    expect(files.filter((path) => codeImportedBy(path).includes('src/base/wait.ts'))).toEqual([])
  })

  test('for browsers call nothing that the oldest supported ones lack', () => {
    const files = product.filter((path) => !['node', 'demo'].includes(moduleOf(path)))
    const tooNew =
      /\b(?:URL\.(?:canParse|parse)|Promise\.(?:withResolvers|try)|(?:Object|Map)\.groupBy|Array\.fromAsync|Uint8Array\.from(?:Base64|Hex))[(<]/g
    expect(callsIn(files, tooNew)).toEqual([])
  })

  test('import fast-check only through the file that fixes its seed', () => {
    expect(everything.filter((path) => imported(path).includes('fast-check'))).toEqual(['test/fixtures/fast-check.ts'])
  })

  test('import simple-peer in one place only', () => {
    const users = product.filter((path) => imported(path).some((one) => one.split('/')[0] === 'simple-peer'))
    expect(users).toEqual(['src/mesh/rtc-connection.ts'])
  })
})
