import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { rolldown } from 'rolldown'
import { variableOf } from '../../../src/server/limits.ts'
import type { ServerHost } from './hosts.ts'
import { freePort, Program } from './process.ts'

/** It is no dependency, because workerd has some 100 MB. */
const MINIFLARE = 'miniflare@5.20261225.1'
const pathOf = (name: string): string => resolve(import.meta.dirname, '../../..', name)

function installMiniflare(): string {
  const folder = pathOf(`node_modules/.cache/${MINIFLARE}`)
  if (existsSync(join(folder, 'package-lock.json'))) return folder
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{}')
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--ignore-scripts', MINIFLARE], { cwd: folder })
  return folder
}

/** A Worker with the configuration of the example, in the real workerd. */
export class WorkerdHost implements ServerHost {
  readonly #folder = mkdtempSync(join(tmpdir(), 'tabkeeper-workerd-'))
  /** Where the Durable Objects store their data. Miniflare chooses the last name. */
  readonly objects: string = join(this.#folder, 'resources/do')
  readonly #entry: string
  /** The module that the Worker imports as `tabkeeper/cloudflare`. */
  readonly #library: string
  /** Code that runs before the Worker's own. */
  intro = ''
  #program: Program | null = null
  url = ''

  constructor(entry = 'examples/cloudflare/worker.ts', library = 'src/cloudflare/index.ts') {
    this.#entry = pathOf(entry)
    this.#library = library
  }

  get urls(): readonly string[] {
    return [this.url]
  }

  get output(): string {
    return this.#program?.output ?? ''
  }

  /** Flags of `tabkeeper signal` become variables. The example's own name a third party, and are unused. */
  async start(...flags: string[]): Promise<void> {
    const scriptPath = join(this.#folder, 'worker.js')
    if (this.url === '') {
      // An alias would lose against the paths in tsconfig.json.
      const resolveId = (id: string): string | null => (id === 'tabkeeper/cloudflare' ? pathOf(this.#library) : null)
      const made = await rolldown({ input: this.#entry, plugins: [{ name: 'library', resolveId }] })
      await made.write({ file: scriptPath, format: 'es', intro: this.intro })
      this.url = `ws://127.0.0.1:${await freePort()}/`
    }
    const config = JSON.parse(readFileSync(pathOf('examples/cloudflare/wrangler.json'), 'utf8'))
    const [{ name, class_name: className }] = config.durable_objects.bindings
    const pairs = flags.filter((flag) => flag !== '--first-start')
    const options = {
      ...{ scriptPath, modules: true, modulesRoot: this.#folder, compatibilityDate: config.compatibility_date },
      port: Number(new URL(this.url).port),
      durableObjects: { [name]: { className, useSQLite: config.migrations[0].new_sqlite_classes.includes(className) } },
      resourcePersistencePath: dirname(this.objects),
      bindings: Object.fromEntries(
        pairs.flatMap((flag, i) => (i % 2 ? [] : [[variableOf(flag.slice(2)), pairs[i + 1]]])),
      ),
    }
    const args = [pathOf('test/integration/servers/miniflare.mjs'), installMiniflare(), JSON.stringify(options)]
    // Miniflare leaves files behind when it is killed.
    this.#program = new Program(process.execPath, args, { env: { ...process.env, TMPDIR: this.#folder } })
    await this.#program.prints(/ready at/)
  }

  signal(signal: NodeJS.Signals): void {
    this.#program?.signal(signal)
  }

  /** An estimate by the largest database, because the objects have no common total. */
  async bytes(): Promise<number> {
    const folder = this.objects
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((one) => one.endsWith('.sqlite'))
    return Math.max(...files.map((file) => statSync(join(folder, file)).size))
  }

  async kill(): Promise<void> {
    await this.#program?.stop()
  }

  async end(): Promise<void> {
    await this.kill()
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 })
  }
}
