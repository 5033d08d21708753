import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { CLI } from '../../fixtures/prebuilt.ts'

export interface CommandOptions {
  /** The file to run instead of today's command. */
  readonly cli?: string
  readonly env?: Record<string, string>
  /**
   * Limits the size of its files (in blocks of 512 bytes, or 1024 in some shells), so that its disk
   * seems full.
   */
  readonly blocksMax?: number | undefined
  /** A program with its arguments, which prepares something and then executes the command. */
  readonly through?: readonly string[]
}

/** Runs the command `tabkeeper` in a process of its own, and records its output. */
export class Command {
  readonly #child
  readonly exit: Promise<unknown[]>
  /** What the process has written to both of its streams, in order. */
  output = ''

  constructor(args: readonly string[], { env = {}, cli, blocksMax, through = [] }: CommandOptions = {}) {
    const command = [...through, process.execPath, ...(cli === undefined ? CLI : [cli]), ...args]
    const [file = '', ...rest] =
      blocksMax === undefined ? command : ['sh', '-c', `ulimit -f ${blocksMax}; exec "$@"`, 'sh', ...command]
    this.#child = spawn(file, rest, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
    this.exit = once(this.#child, 'exit')
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.on('data', (chunk) => {
        this.output += chunk
      })
  }

  /**
   * Waits for output that matches, and returns the first group, or the match. Rejects if the
   * process ends without such output.
   */
  async waitFor(pattern: RegExp): Promise<string> {
    for (;;) {
      const match = pattern.exec(this.output)
      if (match !== null) return match[1] ?? match[0]
      const ended = await Promise.race([this.exit, new Promise<null>((resolve) => setTimeout(resolve, 50, null))])
      if (ended !== null && !pattern.test(this.output)) throw new Error(`ended by ${ended.join()}: ${this.output}`)
    }
  }

  /** The pipes from which `output` is read. */
  get pipes(): readonly Readable[] {
    return [this.#child.stdout, this.#child.stderr]
  }

  kill(signal: 'SIGTERM' | 'SIGKILL'): void {
    this.#child.kill(signal)
  }
}
