import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'

const top = join(dirname(fileURLToPath(import.meta.url)), '../..')

interface Module {
  readonly imports: readonly string[]
}
const table = JSON.parse(readFileSync(join(top, 'modules.json'), 'utf8')) as {
  readonly modules: Readonly<Record<string, Module>>
  readonly roots: Readonly<Record<string, Module>>
}

/** Names that do not tell what a file is for. */
const EMPTY_NAMES = /^(?:utils?|helpers?|common|misc|shared|manager|.*-(?:utils?|helpers?|manager))\./

function sources(dir: string): string[] {
  return readdirSync(join(top, dir), { recursive: true, encoding: 'utf8', withFileTypes: true })
    .filter((entry) => entry.isFile() && /\.(?:ts|mjs)$/.test(entry.name))
    .filter((entry) => !/node_modules|\.cache/.test(relative(top, entry.parentPath)))
    .map((entry) => relative(top, join(entry.parentPath, entry.name)))
    .sort()
}

/** All modules that a file imports, by `import`, `export … from`, `import()` or in a type. */
function imported(path: string, without: RegExp | string = ''): string[] {
  const text = readFileSync(join(top, path), 'utf8')
    .replaceAll(/^\s*(?:\/\/|\/?\*).*$/gm, '')
    .replaceAll(without, '')
  return [...text.matchAll(/(?:\bfrom|\bimport)\s*\(?\s*['"]([^'"\n]+)['"]/g)].map((match) => match[1] as string)
}

/**
 * The files of this project whose code a file imports, at once or later; not those of mere types.
 */
const codeImportedBy = (path: string): string[] =>
  imported(path, /\b(?:import|export)\s+type\b[^'"]*['"][^'"]+['"]|\btypeof import\([^)]*\)/g)
    .filter((name) => name.startsWith('.'))
    .map((name) => relative(top, join(top, dirname(path), name)))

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

function forbidden(path: string): string[] {
  const own = moduleOf(path)
  const allowed = (table.modules[own] ?? table.roots[own])?.imports
  if (!allowed) return [`${path}: ${own} is not in modules.json`]
  return imported(path)
    .filter((name) => name.startsWith('.'))
    .map((name) => moduleOf(relative(top, join(top, dirname(path), name))))
    .filter((target) => target !== own && !allowed.includes(target))
    .map((target) => `${path} imports ${target}`)
}

const product = [...sources('src'), ...sources('workers'), ...sources('demo')]
const everything = [...product, ...sources('test'), ...sources('bench'), ...sources('scripts')]

describe('modules.json', () => {
  test('agrees with the settings of the compiler and the linter', () => {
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
    expect(product.flatMap(forbidden)).toEqual([])
  })

  test('keeps pure modules free of packages with side effects', () => {
    const outside = product
      .filter((path) => ['base', 'jute', 'zab', 'tree', 'sessions'].includes(moduleOf(path)))
      .flatMap((path) => imported(path).map((name) => [path, name] as const))
      .filter(([, name]) => !name.startsWith('.') && !name.startsWith('@noble/'))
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

  test('import fast-check only through the file that fixes its seed', () => {
    expect(everything.filter((path) => imported(path).includes('fast-check'))).toEqual(['test/fixtures/fast-check.ts'])
  })

  test('import simple-peer in one place only', () => {
    const users = product.filter((path) => imported(path).some((one) => one.split('/')[0] === 'simple-peer'))
    expect(users).toEqual(['src/mesh/rtc-connection.ts'])
  })
})
