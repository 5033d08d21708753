import { type ChildProcess, spawn } from 'node:child_process'
import { delimiter, join } from 'node:path'

/** Installing what development needs takes minutes on a busy machine. */
const PATIENCE_MS = 600_000

/** Lines in a shell, and what they have printed. */
export class Shell {
  readonly #process: ChildProcess
  readonly #ended: Promise<number | null>
  #printed = ''

  constructor(lines: string, cwd: string, { env = {}, input = '' }: { env?: NodeJS.ProcessEnv; input?: string } = {}) {
    const path = [join(cwd, 'node_modules/.bin'), process.env['PATH']].join(delimiter)
    // A group of its own, so that `close` also ends what the shell has started.
    this.#process = spawn('bash', ['-ec', lines], {
      cwd,
      detached: true,
      env: { ...process.env, npm_config_prefer_offline: 'true', PATH: path, ...env },
    })
    this.#process.stdin?.end(input)
    for (const stream of [this.#process.stdout, this.#process.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => {
        this.#printed += text
      })
    this.#ended = new Promise((resolve) => this.#process.once('close', resolve))
  }

  /** Resolves with the first group of the pattern once that was printed. */
  async prints(pattern: RegExp): Promise<string> {
    for (const deadline = Date.now() + PATIENCE_MS; ;) {
      const found = pattern.exec(this.#printed)
      if (found !== null) return found[1] ?? found[0]
      const ended = await Promise.race([
        this.#ended.then(() => true),
        new Promise<false>((resolve) => setTimeout(resolve, 50, false)),
      ])
      if ((ended && !pattern.test(this.#printed)) || Date.now() > deadline)
        throw new Error(`${this.#process.spawnargs.at(-1)}\nnever printed ${pattern}, but:\n${this.#printed}`)
    }
  }

  async close(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const { pid, exitCode, signalCode } = this.#process
    if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, signal)
    await this.#ended
  }
}
