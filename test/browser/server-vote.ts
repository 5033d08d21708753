import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, readSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CLI } from '../fixtures/prebuilt.ts'
import type { Puppet } from './puppets.ts'

declare global {
  interface Window {
    /** Tells the test what was acknowledged. */
    acknowledged(name: string): Promise<void>
    writing: boolean
  }
}

/** `tabkeeper signal --keep` in a process of its own, always at the same address. */
export class LogServer {
  readonly folder = mkdtempSync(join(tmpdir(), 'tabkeeper-vote-'))
  url = ''
  #process: ChildProcess | null = null

  async start(...more: string[]): Promise<void> {
    const port = this.url === '' ? '0' : new URL(this.url).port
    const args = [...CLI, 'signal', '--listen', `127.0.0.1:${port}`]
    this.#process = spawn(process.execPath, [...args, '--keep', this.folder, ...more], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const [line] = await once(this.#process.stdout as NonNullable<ChildProcess['stdout']>, 'data')
    this.url = /ws:[^\s,]+/.exec(String(line))?.[0] ?? ''
  }

  get pid(): number {
    return this.#process?.pid ?? 0
  }

  /** Returns the size of all logs that it keeps. */
  async bytes(): Promise<number> {
    const health = await (await fetch(new URL('/health', this.url.replace('ws:', 'http:')))).json()
    return (health as { readonly kept: { readonly bytes: number } }).kept.bytes
  }

  /** Ends it as a power cut does. */
  async kill(): Promise<void> {
    const ended = once(this.#process as ChildProcess, 'exit')
    this.#process?.kill('SIGKILL')
    await ended
  }

  async end(): Promise<void> {
    if (this.#process?.exitCode === null && this.#process.signalCode === null) await this.kill()
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 })
  }

  /** Which of these texts are in its folder or in its memory? */
  find(texts: readonly string[]): readonly string[] {
    const found = new Set<string>()
    const look = (bytes: Buffer): void => {
      for (const text of texts)
        if (bytes.includes(text) || bytes.includes(Buffer.from(text, 'utf16le'))) found.add(text)
    }
    for (const name of readdirSync(this.folder, { recursive: true, encoding: 'utf8' })) {
      const path = join(this.folder, name)
      if (statSync(path).isFile()) look(readFileSync(path))
    }
    const { pid } = this.#process as ChildProcess
    const memory = openSync(`/proc/${pid}/mem`, 'r')
    for (const line of readFileSync(`/proc/${pid}/maps`, 'utf8').split('\n')) {
      const [, from = '', to = ''] = /^([0-9a-f]+)-([0-9a-f]+) rw/.exec(line) ?? []
      if (from === '') continue
      const bytes = Buffer.alloc(Number.parseInt(to, 16) - Number.parseInt(from, 16))
      try {
        readSync(memory, bytes, 0, bytes.length, BigInt(`0x${from}`) as unknown as number)
      } catch {
        // The system keeps some of its own there.
      }
      look(bytes)
    }
    closeSync(memory)
    return [...found]
  }
}

/** Where each page's acknowledged notes go. */
const journals = new WeakMap<Puppet['page'], Map<string, number>>()

/**
 * The page adds notes without end. `acknowledged` gets the name of each that the ensemble has
 * confirmed, and when.
 */
export async function writeNotes(
  { page }: Puppet,
  prefix: string,
  acknowledged: Map<string, number>,
  wait = 20,
): Promise<void> {
  const isNew = !journals.has(page)
  journals.set(page, acknowledged)
  if (isNew) await page.exposeFunction('acknowledged', (name: string) => void journals.get(page)?.set(name, Date.now()))
  await page.evaluate(
    (name, pause) => {
      window.writing = true
      const write = async (): Promise<void> => {
        for (let n = 0; window.writing; n++) {
          await window.keeper.create(`/notes/${name}-${n}`, 'a text of Ann').then(
            () => window.acknowledged(`${name}-${n}`),
            () => undefined,
          )
          await new Promise((resolve) => setTimeout(resolve, pause))
        }
      }
      void write()
    },
    prefix,
    wait,
  )
}

export const stopNotes = ({ page }: Puppet): Promise<void> =>
  page.evaluate(() => {
    window.writing = false
  })

/** Those of `names` that this page does not see. */
export const missing = async ({ page }: Puppet, names: Iterable<string>): Promise<readonly string[]> => {
  const seen = new Set(
    await page.evaluate(async () => {
      await window.keeper.sync('/notes')
      return (await window.keeper.getChildren('/notes')).children
    }),
  )
  return [...names].filter((name) => !seen.has(name))
}
