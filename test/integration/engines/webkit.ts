import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import type { Browser } from './browser.ts'
import { killFamily } from './process.ts'

const SCRIPT = fileURLToPath(new URL('./webkit-browser.py', import.meta.url))
/** Debian's own Python, because another one does not find Debian's packages. */
export const PYTHON = '/usr/bin/python3'

interface Answer {
  readonly id: number
  readonly value?: string
  readonly error?: string
}

/** Starts Debian's WebKitGTK over a profile's folder, on a display of its own. */
export async function launchWebKit(profile: string): Promise<Browser> {
  const display = spawn('Xvfb', ['-displayfd', '3', '-screen', '0', '1280x800x24', '-nolisten', 'tcp', '-terminate'], {
    stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
  })
  const displayEnded = endOf(display)
  const number = await firstLine(display)
  const child = spawn(PYTHON, [SCRIPT, profile], {
    stdio: ['pipe', 'ignore', 'pipe', 'pipe'],
    env: { ...process.env, DISPLAY: `:${number}`, GDK_BACKEND: 'x11', NO_AT_BRIDGE: '1', GIO_USE_PORTALS: '0' },
  })
  const waiting = new Map<number, (answer: Answer) => void>()
  const ended = endOf(child).then((how) => {
    for (const [id, answer] of waiting) answer({ id, error: `WebKit has ended (${how}).` })
    display.kill()
  })
  createInterface({ input: child.stdio[3] as Readable }).on('line', (line) => {
    const answer = JSON.parse(line) as Answer
    waiting.get(answer.id)?.(answer)
    waiting.delete(answer.id)
  })
  let last = 0
  const ask = (kind: string, tab = 0, text = ''): Promise<string | undefined> =>
    new Promise((resolve, reject) => {
      const id = ++last
      waiting.set(id, ({ value, error }) => (error === undefined ? resolve(value) : reject(new Error(error))))
      child.stdin?.write(`${JSON.stringify({ id, kind, tab, text })}\n`)
    })
  // An order may be sent to a browser that has just been killed.
  child.stdin?.on('error', () => undefined)
  const pid = child.pid as number
  const output = createInterface({ input: child.stderr as Readable })
  // All processes inherit the standard error stream, so it closes when the last one has exited.
  const allEnded = once(output, 'close')
  // Until the browser has answered, its output explains why it does not start.
  output.on('line', console.error)
  const browser: Browser = {
    pid,
    onlog: () => undefined,
    async kill() {
      killFamily(pid)
      await Promise.all([ended, displayEnded, allEnded])
    },
    version: `WebKitGTK/${await ask('version')}`,
    async tab() {
      const tab = ++last
      await ask('open', tab)
      const load = async (kind: string, url?: string): Promise<void> => void (await ask(kind, tab, url))
      return {
        goto: (url) => load('goto', url),
        reload: () => load('reload'),
        show: () => load('show'),
        back: () => load('back'),
        run: async (script) => JSON.parse((await ask('run', tab, resultOf(script))) ?? 'null').value,
        close: () => load('close'),
      }
    },
    async close() {
      child.stdin?.end()
      await ended
      await displayEnded
    },
  }
  // WebKit writes the pages' consoles to that stream too.
  output.off('line', console.error).on('line', (line) => browser.onlog(line.replace(/^.*?CONSOLE (LOG|DEBUG) /, '')))
  return browser
}

/** WebKit passes on the message of an error that was thrown, but not its stack. */
const resultOf = (script: string): string => `try {
  return JSON.stringify({ value: await (${script}) })
} catch (error) {
  throw new Error(error + '\\n' + error?.stack)
}`

const endOf = (child: ChildProcess): Promise<string> =>
  new Promise((resolve) => {
    child.once('error', (error) => resolve(error.message))
    child.once('exit', (code, signal) => resolve(String(code ?? signal)))
  })

const firstLine = (child: ChildProcess): Promise<string> =>
  new Promise((resolve, reject) => {
    child.once('error', reject)
    createInterface({ input: child.stdio[3] as Readable }).once('line', resolve)
  })
