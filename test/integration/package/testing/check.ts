// Runs the examples of the testing guide as an application does that has installed the package: in
// Vitest and in Jest, each with jsdom and happy-dom. Also compiles the package's declarations with
// the oldest TypeScript that they are made for.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { blocksOf } from '../../../fixtures/documents.ts'
import { npmInstall, run } from '../run.ts'

const TEST = 'test/integration/package/testing/check.ts'
const PACKAGES = [
  ...['react@19', 'react-dom@19', '@testing-library/react@16', '@testing-library/dom@10'],
  // Vitest 5 refuses the types of Node 20 below.
  ...['vitest@4', 'jsdom', 'happy-dom'],
  // Jest 30 compiles with Babel 7.
  ...['jest@30', 'jest-environment-jsdom@30', '@happy-dom/jest-environment', '@babel/preset-react@7'],
  // The types of Node 26 need TypeScript 5.6.
  ...['typescript@5.4', '@types/node@20', '@types/react@19'],
]
/** What tests in Vitest import is here under other names in Jest. */
const inJest = (code: string): string =>
  code.replace(/import \{ (.*) \} from 'vitest'/, (_, names: string) => {
    return `import { ${names.replace(/\bvi\b/, 'jest as vi')} } from '@jest/globals'`
  })

/** The examples of the guide by the names of their files, which their first lines give. */
export function guideExamples(): ReadonlyMap<string, string> {
  const examples = new Map<string, string>()
  for (const code of blocksOf(TEST, 'docs/reference/testing.md', 6)) {
    const name = /^\/\/ (\S+)\n/.exec(code)?.[1]
    if (name === undefined) throw new Error(`The first line of an example does not name its file:\n${code}`)
    examples.set(name, code)
  }
  return examples
}

function writeExamples(folder: string, change = (code: string): string => code): void {
  mkdirSync(folder)
  for (const [name, code] of guideExamples()) writeFileSync(join(folder, name), change(code))
}

async function inRunners(app: string, bin: (name: string) => string): Promise<void> {
  writeExamples(join(app, 'vitest'))
  writeExamples(join(app, 'jest'), inJest)
  writeFileSync(join(app, 'babel.config.json'), '{ "presets": [["@babel/preset-react", { "runtime": "automatic" }]] }')
  const jest = { extensionsToTreatAsEsm: ['.jsx'], testMatch: ['**/jest/*.test.{js,jsx}'] }
  writeFileSync(join(app, 'jest.config.json'), JSON.stringify(jest))
  for (const environment of ['jsdom', 'happy-dom']) {
    await run(bin('vitest'), ['run', '--dir', 'vitest', '--environment', environment], app)
    console.log(`package: the testing guide's examples pass in Vitest with ${environment}`)
  }
  for (const environment of ['jsdom', '@happy-dom/jest-environment']) {
    const modules = ['--experimental-vm-modules', join(app, 'node_modules/jest/bin/jest.js')]
    // happy-dom 21 logs a warning in its own teardown, which makes Jest fail even an empty test.
    const silent = environment === 'jsdom' ? [] : ['--silent']
    await run(process.execPath, [...modules, ...silent, '--env', environment], app)
    console.log(`package: the testing guide's examples pass in Jest with ${environment}`)
  }
}

/** Without `skipLibCheck` an application's compiler also reports errors in the package. */
async function declarations(app: string, bin: (name: string) => string): Promise<void> {
  const imports = (...entries: readonly string[]): string =>
    entries.map((entry, at) => `import * as it${at} from '${entry}'\nvoid it${at}\n`).join('')
  const pages = ['tabkeeper', 'tabkeeper/react', 'tabkeeper/testing', 'tabkeeper/inline-worker']
  writeFileSync(join(app, 'page.ts'), imports(...pages))
  writeFileSync(join(app, 'server.ts'), imports('tabkeeper/node'))
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'nodenext']
  await run(bin('tsc'), [...options, '--types', 'react', 'page.ts'], app)
  await run(bin('tsc'), [...options, '--types', 'node', '--lib', 'es2022', 'server.ts'], app)
  console.log('package: TypeScript 5.4 finds no error in the declarations, and needs no DOM for those of Node')
}

/** `tarball`: the packed package. `temporary`: a folder outside the project. */
export async function checkTesting(tarball: string, temporary: string): Promise<void> {
  const app = join(temporary, 'testing')
  mkdirSync(app)
  writeFileSync(join(app, 'package.json'), JSON.stringify({ name: 'app', private: true, type: 'module' }))
  await npmInstall([tarball, ...PACKAGES], app)
  const bin = (name: string): string => join(app, 'node_modules/.bin', name)
  await inRunners(app, bin)
  await declarations(app, bin)
}
