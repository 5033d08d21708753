import { createInterface, type Interface } from 'node:readline'
import type { Writable } from 'node:stream'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { Client } from '../../client/client.ts'
import { nodeClock } from '../gateway/node-platform.ts'
import { type Address, dialFailure, formatAddress } from '../net/address.ts'
import { connectTcp, type TcpPipe } from '../net/tcp-pipe.ts'
import { COMMANDS, printHelp, runWords, type ShellContext } from './commands.ts'
import { decodedInput, type ShellInput } from './input.ts'
import { tokenize } from './tokenize.ts'

export interface ShellOptions {
  readonly server: Address
  /** The session timeout, in milliseconds. The default is 30 000. */
  readonly timeout?: number
  /** A single command to run before exiting. If empty, the shell reads commands from `input`. */
  readonly command: readonly string[]
  readonly input: ShellInput
  readonly output: Writable
  /**
   * Receives the warnings of commands. It also receives the reason for the first failed attempt to
   * connect, if there is no session yet. The shell keeps retrying.
   */
  readonly notice?: (message: string) => void
}

/** The commands that the shell handles itself, without the server. */
const OWN = ['help', 'close', 'quit', 'history']
/** How long the server may take to accept the connection, in milliseconds. */
const DIAL_MS = 5000
/** How long the shell waits for its first session, in milliseconds. */
const FIRST_SESSION_MS = 15_000

/**
 * Runs `tabkeeper shell`, a client like zkCli for a gateway or a ZooKeeper server. Resolves with
 * the exit code: 1 if a line failed and the input is not a terminal, otherwise 0. Rejects if there
 * is no session within FIRST_SESSION_MS, if `command` fails, or if the input is not UTF-8.
 */
export async function runShell(options: ShellOptions): Promise<number> {
  const { server, output } = options
  const print = (line: string): void => void output.write(`${line}\n`)
  if (options.command[0] === 'help') {
    printHelp(print)
    return 0
  }
  const why = `no session at ${formatAddress(server)}`
  let failure = ''
  let { notice } = options
  const dial = async (): Promise<TcpPipe> => {
    try {
      const pipe = await connectTcp(server.host, server.port, { timeout: DIAL_MS })
      failure = ''
      return pipe
    } catch (error) {
      failure = `: ${dialFailure(error)}`
      notice?.(`${why} yet${failure}`)
      notice = undefined
      throw error
    }
  }
  const refused = new AbortController()
  const client = Client.connect(dial, {
    clock: nodeClock,
    random: Math.random,
    sessionTimeout: options.timeout ?? 30_000,
    onOlderServer: (message) => refused.abort(new KeeperError('Incompatible', message)),
  })
  try {
    await client.connected({ signal: AbortSignal.any([refused.signal, AbortSignal.timeout(FIRST_SESSION_MS)]) })
    notice = undefined
  } catch (cause) {
    await client.close()
    refused.signal.throwIfAborted()
    if (hasCode(cause, 'UpdateNeeded')) throw cause
    throw new KeeperError('ConnectionLoss', `${why}${failure}`, { cause })
  }
  try {
    if (options.command.length > 0) {
      await runWords({ client, print, interactive: false, notice: options.notice }, options.command)
      return 0
    }
    return await new Shell(client, options).run()
  } finally {
    await client.close()
  }
}

/**
 * Reads command lines and prints the results. Watch events are printed in between, without
 * disturbing the line that the user is typing.
 */
class Shell {
  readonly #options: ShellOptions
  readonly #lines: Interface
  readonly #context: ShellContext
  readonly #inTerminal: boolean
  #failed = false
  /** True once no more lines are read: the input or the session has ended, or the user has quit. */
  #over = false
  #history: string[] = []

  constructor(client: Client, options: ShellOptions) {
    this.#options = options
    this.#inTerminal = options.input.isTTY === true
    const text = decodedInput(options.input)
    this.#lines = createInterface({
      input: text,
      output: options.output,
      terminal: this.#inTerminal,
      prompt: this.#inTerminal ? `${formatAddress(options.server)}> ` : '',
      historySize: 1000,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, found: [string[], string]) => void) => {
        this.#complete(line).then(
          (found) => done(null, found),
          () => done(null, [[], line]),
        )
      },
    })
    this.#lines.once('close', () => {
      this.#over = true
      // An input that still flows would keep the process alive.
      options.input.unpipe(text).pause()
    })
    // The output pipe may close early, for example with `| head`.
    options.output.once('error', () => this.#lines.close())
    this.#context = { client, print: (line) => this.#print(line), interactive: true, notice: options.notice }
    client.onState(({ state, reason }) => {
      const isOver = state === 'lost' || hasCode(client.endError, 'UpdateNeeded')
      if (state === 'suspended' || isOver) this.#print(`WATCHER the session is ${state}: ${reason}`)
      if (state === 'connected') this.#print('WATCHER connected')
      if (isOver) this.#lines.close()
    })
  }

  /** Runs until the end of the input, `quit`, or the end of the session. */
  async run(): Promise<number> {
    this.#prompt()
    try {
      for await (const line of this.#lines) {
        const words = this.#tokenize(line)
        if (words.length > 0) this.#history.push(line)
        if (words[0] === 'quit' || words[0] === 'close') break
        if (words.length > 0) await this.#do(words)
        this.#prompt()
      }
    } finally {
      this.#lines.close()
    }
    return this.#failed && !this.#inTerminal ? 1 : 0
  }

  async #do(words: readonly string[]): Promise<void> {
    try {
      if (words[0] === 'help') {
        printHelp((line) => this.#print(line))
        this.#print('  history\n  close, quit')
      } else if (words[0] === 'history') this.#history.forEach((line, i) => void this.#print(`${i} - ${line}`))
      else await runWords(this.#context, words)
    } catch (error) {
      this.#fail(error)
    }
  }

  #tokenize(line: string): string[] {
    try {
      return tokenize(line)
    } catch (error) {
      this.#fail(error)
      return []
    }
  }

  #fail(error: unknown): void {
    if (!(error instanceof KeeperError)) throw error
    this.#failed = true
    this.#print(error.message)
  }

  #print(line: string): void {
    const { output } = this.#options
    if (!this.#inTerminal) {
      output.write(`${line}\n`)
      return
    }
    output.write(`\r\u001b[K${line}\n`)
    this.#prompt(true)
  }

  /** Prompts for a line, unless the input has ended: readline's `prompt` would then throw. */
  #prompt(preserveCursor = false): void {
    if (!this.#over) this.#lines.prompt(preserveCursor)
  }

  /** Tab completion: of command names for the first word, and of znode paths for later words. */
  async #complete(line: string): Promise<[string[], string]> {
    const last = /\S*$/.exec(line)?.[0] ?? ''
    if (last === line) return [[...Object.keys(COMMANDS), ...OWN].filter((name) => name.startsWith(last)), last]
    if (!last.startsWith('/')) return [[], last]
    const cut = last.lastIndexOf('/')
    const { children } = await this.#context.client.getChildren(last.slice(0, cut) || '/')
    const paths = children.map((name) => `${last.slice(0, cut)}/${name}`)
    return [paths.filter((path) => path.startsWith(last)), last]
  }
}
