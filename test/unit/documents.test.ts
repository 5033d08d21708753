import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { errorPage } from '../../scripts/error-page.ts'
import { CONTENTS } from '../../scripts/site/contents.ts'
import { ERROR_CODES } from '../../src/base/errors.ts'
import { COPIED_FROM, codeBlocks } from '../fixtures/documents.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
const read = (path: string): string => readFileSync(join(top, path), 'utf8')
const below = (folder: string, extension: string): string[] =>
  readdirSync(join(top, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(extension))
    .map((name) => `${folder}/${name.replaceAll('\\', '/')}`)

const blocks = COPIED_FROM.flatMap(codeBlocks)
const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'bench/README.md',
  'demo/README.md',
  'examples/README.md',
  'scripts/README.md',
  ...below('docs', '.md'),
  ...below('src', '.md'),
  ...below('test', '.md'),
]

test('every code block of README and guides names the test that runs it', () => {
  expect(blocks.length).toBeGreaterThan(50)
  const unnamed = blocks.filter(({ test }) => test === null).map(({ document, line }) => `${document}:${line}`)
  expect(unnamed, 'put <!-- runs in test/… --> in the line before the block, and run it there').toEqual([])
})

test('each test that a document names exists, and reads that document', () => {
  const strangers = blocks
    .filter(({ test }) => test !== null)
    .filter(({ test, document }) => !(existsSync(join(top, test ?? '')) && read(test ?? '').includes(document)))
    .map(({ test, document, line }) => `${test} does not read ${document}:${line}`)
  expect(strangers).toEqual([])
})

/** The anchors that GitHub derives from the headings of a document. */
const anchorsOf = (document: string): readonly string[] =>
  [...read(document).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/<[^>]*>|[^\p{L}\p{N}\s_-]/gu, '')
      .trim()
      .replace(/\s/g, '-'),
  )

test('every link of a document leads to an existing file of the project, and to an existing heading', () => {
  const broken = documents.flatMap((document) =>
    [...read(document).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)]
      .filter(([, path = '', anchor]) => {
        const target = path === '' ? document : join(dirname(document), path)
        return !existsSync(join(top, target)) || (anchor !== undefined && !anchorsOf(target).includes(anchor))
      })
      .map(([link]) => `${document}: ${link}`),
  )
  expect(broken).toEqual([])
})

test("every document is in the site's table of contents", () => {
  const listed = Object.values(CONTENTS).flat()
  expect(below('docs', '.md').filter((path) => !listed.includes(path) && !/decisions\/\d/.test(path))).toEqual([])
})

test('each guide has a program, and links to the next guide', () => {
  const { Guides: guides = [] } = CONTENTS
  expect(guides.toSorted()).toEqual(below('docs/guides', '.md').sort())
  expect(guides.filter((guide) => codeBlocks(guide).length === 0)).toEqual([])
  const next = guides.flatMap((guide) => /^Next: \[.*?\]\((.*?)\)/m.exec(read(guide))?.[1] ?? [])
  expect(next.map((name) => `docs/guides/${name}`)).toEqual(guides.slice(1))
})

test('jobs.md has the section "Steps", which an error names', () => {
  expect(anchorsOf('docs/guides/jobs.md')).toContain('steps')
  expect(anchorsOf('docs/reference/jobs.md')).toContain('steps')
})

test('no @throws begins with a brace, after which API Extractor garbles the declarations', () => {
  expect(below('src', '.ts').filter((path) => read(path).includes('@throws {'))).toEqual([])
})

test('every file that a document names exists', () => {
  const missing = documents.flatMap((document) =>
    [...read(document).matchAll(/`((?:src|test|scripts|workers|examples|bench)\/[\w./-]+)`/g)]
      .filter(([, path = '']) => !existsSync(join(top, path)))
      .map(([, path]) => `${document}: ${path}`),
  )
  expect(missing).toEqual([])
})

test('every rule that the simulator checks is in the table of test/simulation/README.md', () => {
  const rules = below('test/simulation', '.ts').flatMap((path) =>
    [...read(path).matchAll(/'([CFIKLT]\d{1,2})'/g)].map(([, rule = '']) => rule),
  )
  expect(new Set(rules).size).toBeGreaterThan(40)
  const named = read('test/simulation/README.md')
    .split('\n')
    .flatMap((line) => /^\| ([A-Z]\d[^|]*) \|/.exec(line)?.[1] ?? [])
    .flatMap((cell) => {
      const [, letter, from, to] = /^([A-Z])(\d+) to [A-Z](\d+)$/.exec(cell) ?? []
      if (letter === undefined) return cell.split(', ')
      return Array.from({ length: Number(to) - Number(from) + 1 }, (_, i) => `${letter}${Number(from) + i}`)
    })
  expect([...new Set(rules)].filter((rule) => !named.includes(rule))).toEqual([])
})

test('the page of errors has every code with its comment, and every class', () => {
  const page = read('docs/reference/errors.md')
  expect(page, 'node scripts/error-page.ts').toBe(errorPage(page))
  const errors = page.slice(page.indexOf('\n## Errors\n'))
  const rows = [...errors.matchAll(/^\| `(\w+)` \| ([^|]*) \| ([^|]*) \|$/gm)]
  expect(rows.filter(([, , meaning = '', remedy = '']) => meaning.trim() === '' || remedy.trim() === '')).toEqual([])
  const codes = Object.keys(ERROR_CODES)
  const classes = [...read('src/index.ts').matchAll(/\b(\w+Error)\b/g)].map(([, name]) => name ?? '')
  const abstract = ['KeeperError', 'TaskError']
  const named = rows.map(([, name = '']) => name)
  expect(named).toEqual(expect.arrayContaining([...codes, ...classes.filter((name) => !abstract.includes(name))]))
})
