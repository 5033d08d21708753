import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { CLI } from '../../../fixtures/prebuilt.ts'
import { within } from '../cluster.ts'
import { suspend } from '../faults.ts'

const HANDLERS = fileURLToPath(new URL('./node-handlers.ts', import.meta.url))
const EXITS_WITHIN = 60_000

export interface NodeProgram {
  /** The arguments with which Node runs the command `tabkeeper`. */
  readonly cli: readonly string[]
  readonly handlers: string
}

/** The signal of each fault that strikes the member in Node. */
export const NODE_FAULTS: Readonly<Record<string, NodeJS.Signals>> = {
  'kill Node': 'SIGKILL',
  'stop Node': 'SIGTERM',
  'suspend Node': 'SIGSTOP',
}

/** A member that runs `tabkeeper work`. Its folder outlives its processes. */
export class NodeMember {
  /** The number of tasks that its handlers have finished. */
  runs = 0
  isReady = false
  /** Once this is set, the member is started again with it when it ends with `UpdateNeeded`. */
  update: NodeProgram | null = null
  #program: NodeProgram = { cli: CLI, handlers: HANDLERS }
  readonly #data = mkdtempSync(join(tmpdir(), 'tabkeeper-nemesis-'))
  readonly #onlog: (line: string) => void
  #link = ''
  #process: ChildProcess | null = null
  #exited: Promise<true> = Promise.resolve(true)

  constructor(onlog: (line: string) => void) {
    this.#onlog = onlog
  }

  get storedFiles(): readonly string[] {
    const folder = join(this.#data, 'files')
    return existsSync(folder) ? readdirSync(folder).map((id) => `Node stores ${id}`) : []
  }

  get isUpdated(): boolean {
    return this.#program === this.update
  }

  start(link = this.#link): void {
    this.#link = link
    const { cli, handlers } = this.#program
    let isOutdated = false
    const args = ['work', handlers, '--data', this.#data, '--queue', 'work', '--slots', '1', '--always-on']
    const child = spawn(process.execPath, [...cli, ...args], {
      env: { ...process.env, TABKEEPER_LINK: link },
    })
    this.#process = child
    for (const stream of [child.stdout, child.stderr])
      createInterface(stream).on('line', (line) => {
        this.isReady ||= line.startsWith('working')
        isOutdated ||= line.includes('UpdateNeeded')
        if (line.startsWith('finished')) this.runs++
        else if (!line.startsWith('started')) this.#onlog(`Node ${line}`)
      })
    this.#exited = new Promise((resolve) =>
      child.once('close', (code, signal) => {
        if (isOutdated && this.update !== null && !this.isUpdated) {
          this.#onlog('Node is updated')
          this.#program = this.update
          // A fault that has ended the process starts the next one itself.
          if (!child.killed) this.start()
        } else if (!child.killed || code) this.#onlog(`Node Ended: it has exited with ${code ?? signal}`)
        resolve(true)
      }),
    )
  }

  async strike(signal: NodeJS.Signals, ms: number): Promise<void> {
    const child = this.#process as ChildProcess
    if (signal === 'SIGSTOP') return suspend(child.pid as number, ms)
    child.kill(signal)
    if (!(await within(EXITS_WITHIN, this.#exited))) return this.#onlog(`Node Ended: it ignores ${signal}`)
    await sleep(ms / 3)
    this.start()
  }

  async end(): Promise<void> {
    this.#process?.kill('SIGKILL')
    await this.#exited
    rmSync(this.#data, { recursive: true, force: true, maxRetries: 5 })
  }
}
