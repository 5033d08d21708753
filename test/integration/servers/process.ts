import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { CLI } from '../../fixtures/prebuilt.ts'

export { freePort } from '../../fixtures/free-ports.ts'

const running = new Set<Program>()
process.on('exit', () => {
  for (const program of running) program.signal('SIGKILL')
})

/** A server that a test has started, in a process group of its own. */
export class Program {
  /** All that it has printed. */
  output = ''
  readonly pid: number
  readonly ended: Promise<number | null>
  readonly #child: ChildProcess

  constructor(command: string, args: readonly string[], options: SpawnOptions = {}) {
    this.#child = spawn(command, args, { ...options, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    this.pid = this.#child.pid ?? 0
    running.add(this)
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (text) => {
        this.output += text
      })
    this.ended = once(this.#child, 'close').then(([code]) => {
      running.delete(this)
      return code
    })
  }

  /** Resolves when it has printed this. Rejects if it ends first. */
  async prints(pattern: RegExp): Promise<this> {
    while (!pattern.test(this.output)) {
      if (!running.has(this)) throw new Error(`${this.#child.spawnfile} has ended:\n${this.output}`)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    return this
  }

  signal(signal: NodeJS.Signals): void {
    if (running.has(this) && this.#child.exitCode === null && this.#child.signalCode === null)
      process.kill(-this.pid, signal)
  }

  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.signal(signal)
    return this.ended
  }
}

export const tabkeeper = (args: readonly string[], env: NodeJS.ProcessEnv = {}, cli = CLI): Program =>
  new Program(process.execPath, [...cli, ...args], { env: { ...process.env, ...env } })

/** Runs a command to its end. */
export async function command(...args: string[]): Promise<{ readonly code: number | null; readonly output: string }> {
  const program = tabkeeper(args)
  return { code: await program.ended, output: program.output }
}
