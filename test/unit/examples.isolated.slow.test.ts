import { execFile } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { COPIED_FROM, codeBlocks, docstringExamples } from '../fixtures/documents.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
/**
 * This folder is within the project, because the compiler looks for packages in the folders above.
 */
const folder = `${top}out/examples`

/** The types of names that an example uses, but that another part of its program declares. */
const GIVEN: Readonly<Record<string, string>> = {
  keeper: "import('tabkeeper').Keeper",
  again: "import('tabkeeper').Keeper",
  httpServer: "import('node:http').Server",
  userOf: "(request: import('node:http').IncomingMessage) => Promise<string | null>",
  freshToken: '() => Promise<string>',
  self: '{ addEventListener(type: string, listener: (event: { waitUntil(work: Promise<void>): void }) => void): void }',
  userName: 'string',
  showEditor: '(text: string, signal: AbortSignal) => Promise<string>',
}

const options = {
  target: 'ES2024',
  module: 'ESNext',
  moduleResolution: 'bundler',
  lib: ['ES2024', 'ESNext.Disposable', 'DOM'],
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  types: ['node', 'vite/client'],
  allowImportingTsExtensions: true,
  jsx: 'react-jsx',
  paths: {
    tabkeeper: ['../../src/index.ts'],
    'tabkeeper/cloudflare': ['../../src/cloudflare/index.ts'],
    'tabkeeper/inspector': ['../../src/inspector/index.ts'],
    'tabkeeper/node': ['../../src/node/index.ts'],
    'tabkeeper/react': ['../../src/react/index.ts'],
    'tabkeeper/service-worker': ['../../src/service-worker/index.ts'],
    'tabkeeper/stores': ['../../src/stores/index.ts'],
    'tabkeeper/testing': ['../../src/testing/index.ts'],
  },
}

/**
 * The example as a module. Imports and declarations that it lacks are put before it, all in the
 * first line.
 */
function moduleOf(code: string): string {
  const isGiven = (name: string): boolean =>
    new RegExp(`(?<![.\\w'])${name}\\b(?!:)`).test(code) &&
    !new RegExp(`(const|function|import \\{) ${name}\\b|${name}: string`).test(code)
  const given = Object.keys(GIVEN).filter(isGiven)
  const imports =
    /\bKeeper\./.test(code) && !/import \{ Keeper\b/.test(code) ? "import { Keeper } from 'tabkeeper'; " : ''
  const types =
    code.includes('TasksOf<') && !code.includes('import ') ? "import type { TasksOf } from 'tabkeeper'; " : ''
  return `${imports}${types}${given.map((name) => `declare const ${name}: ${GIVEN[name]}; `).join('')}export {}\n${code}`
}

test('every example of the README, the guides and the docstrings compiles as strict TypeScript', async () => {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  writeFileSync(
    `${folder}/tsconfig.json`,
    JSON.stringify({ compilerOptions: options, include: ['*.ts', '*.tsx', '../../src/mesh/*.d.ts'] }),
  )
  // Only `npm run test:real-engines` installs this package, and it runs the examples that use it.
  writeFileSync(`${folder}/engines.d.ts`, "declare module 'onnxruntime-web'\n")
  let count = 0
  for (const { document, line, language, code } of [...COPIED_FROM.flatMap(codeBlocks), ...docstringExamples()]) {
    if (!/^(js|ts|tsx)$/.test(language)) continue
    const extension = language === 'tsx' ? 'tsx' : 'ts'
    writeFileSync(`${folder}/${document.replaceAll('/', '-')}-line-${line}.${extension}`, moduleOf(code))
    // Some examples import each other by the names in their first lines.
    const name = /^\/\/ (\w+)\.[jt]s\n/.exec(code)?.[1]
    if (name !== undefined) writeFileSync(`${folder}/${name}.ts`, code)
    count++
  }
  expect(count).toBeGreaterThan(30)
  const compiler = [`${top}node_modules/typescript/bin/tsc`, '--project', folder, '--pretty', 'false']
  const { stdout } = await promisify(execFile)(process.execPath, compiler, { cwd: folder }).catch((error) => error)
  // Errors in the sources are ignored here, because `npm run check` compiles them with stricter
  // options.
  expect(stdout.split('\n').filter((line: string) => /^[^/ ]*-line-\d+\.tsx?/.test(line))).toEqual([])
})
