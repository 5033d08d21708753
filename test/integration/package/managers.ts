// What a user of each package manager sees: the package installs without a word about scripts, and
// the commands that keep data work at once.
import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { npmInstall, run } from './run.ts'
import { Shell } from './shell.ts'

export interface Manager {
  /** The packages of npm that bring its command. */
  readonly tools: readonly string[]
  readonly add: string
  /** What is typed before a command that a package has brought. */
  readonly exec: string
  /** The command that runs a program, if it is not `node`. */
  readonly node?: string
}

export const MANAGERS: Readonly<Record<string, Manager>> = {
  npm: { tools: [], add: 'npm install', exec: 'npx' },
  'pnpm 12': { tools: ['pnpm@12'], add: 'pnpm add', exec: 'pnpm exec' },
  'pnpm 11': { tools: ['pnpm@11'], add: 'pnpm add', exec: 'pnpm exec' },
  // Without node_modules, as is its default.
  'Yarn 4': { tools: ['@yarnpkg/cli-dist@4'], add: 'yarn add', exec: 'yarn', node: 'yarn node' },
  'Yarn 1': { tools: ['yarn@1'], add: 'yarn add', exec: 'yarn --silent' },
  Bun: { tools: ['bun'], add: 'bun add', exec: 'bunx' },
}

/** How they say that a package wants to run a script, or has run one. */
const ABOUT_SCRIPTS = /\bscripts?\b|postinstall|must be built/i
const COMMANDS = [
  { command: 'tabkeeper signal --listen 127.0.0.1:0 --data ./signal', prints: /introducing pages at/ },
  { command: 'tabkeeper gateway --listen 127.0.0.1:0 --data ./gateway', prints: /serving ZooKeeper clients/ },
]

/** Yarn 4 replaces parts of `node:fs`, so a file takes the whole way through disk and child process. */
const PROGRAM = {
  'handlers.mjs': `import { serveTasks } from 'tabkeeper'
    serveTasks({ double: (file) => new Blob([file, file]) })`,
  'member.mjs': `import { Keeper } from 'tabkeeper'
    import { nodeHost, processes } from 'tabkeeper/node'
    const keeper = await Keeper.open({ ensemble: 'files', host: await nodeHost({ data: './member' }) })
    const queue = keeper.queue('files')
    await queue.worker(processes(new URL('./handlers.mjs', import.meta.url)))
    const task = await queue.add('double', new Blob(['ab'.repeat(1e6)]))
    console.log('doubled:', String((await (await task.result()).text()) === 'ab'.repeat(2e6)))
    await keeper.close()`,
}

/**
 * Installs the package and then others in `folder`, which has a package.json. Returns a function
 * that runs a command of a package. Rejects if the manager speaks of scripts, or if a command of
 * tabkeeper does not work.
 */
export async function installWith(
  { tools, add, exec, node = 'node' }: Manager,
  folder: string,
  tarball: string,
  packages: readonly string[],
): Promise<(name: string, ...args: string[]) => Promise<string>> {
  const own = `${folder}-manager`
  mkdirSync(own)
  writeFileSync(join(own, 'package.json'), '{ "private": true }')
  if (tools.length > 0) await npmInstall(tools, own)
  const env = {
    PATH: [join(own, 'node_modules/.bin'), process.env['PATH']].join(delimiter),
    ...Object.fromEntries(['DATA', 'CACHE', 'STATE'].map((kind) => [`XDG_${kind}_HOME`, join(own, kind)])),
    BUN_INSTALL_CACHE_DIR: join(own, 'bun'),
    YARN_GLOBAL_FOLDER: join(own, 'yarn'),
    // The others read this from npm's settings.
    YARN_NPM_REGISTRY_SERVER: (await run('npm', ['config', 'get', 'registry'], folder)).trim(),
  }
  const shell = (line: string): Promise<string> => run('bash', ['-c', `${line} 2>&1`], folder, env)

  const printed = await shell(`${add} ${tarball}`)
  if (ABOUT_SCRIPTS.test(printed)) throw new Error(`${add} speaks of scripts:\n${printed}`)
  for (const [name, text] of Object.entries(PROGRAM)) writeFileSync(join(folder, name), text)
  const commands = COMMANDS.map(({ command, prints }) => ({ command: `${exec} ${command}`, prints }))
  for (const { command, prints } of [...commands, { command: `${node} member.mjs`, prints: /doubled: true/ }]) {
    const running = new Shell(command, folder, { env })
    try {
      await running.prints(prints)
    } finally {
      await running.close()
    }
  }
  if (packages.length > 0) await shell(`${add} ${packages.join(' ')}`)
  return (name, ...args) => shell([exec, name, ...args].join(' '))
}
