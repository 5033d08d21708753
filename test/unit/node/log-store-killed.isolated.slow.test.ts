import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { SealedLog } from '../../../src/member/server-log/sealed-log.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { CLI } from '../../fixtures/prebuilt.ts'

const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-killed-'))
const over = new AbortController().signal
let server: ChildProcess | null = null
afterEach(() => {
  server?.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
})

/** Runs `tabkeeper signal --keep`, and resolves with its address. */
async function start(...more: string[]): Promise<string> {
  const args = [...CLI, 'signal', '--listen', '127.0.0.1:0', '--keep', folder]
  const child = spawn(process.execPath, [...args, ...more], { stdio: ['ignore', 'pipe', 'pipe'] })
  server = child
  let said = ''
  child.stderr.on('data', (text) => {
    said += text
  })
  const printed = once(child.stdout, 'data').then(([text]) => String(text))
  const line = await Promise.race([printed, once(child, 'exit').then(() => `ended: ${said}`)])
  return /ws:\S+/.exec(line)?.[0] ?? line
}

test('a server that is killed while writing retains every write that it has acknowledged', async () => {
  expect(await start()).toContain('--first-start')
  const { log: key, topic } = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  const open = (url: string) =>
    SealedLog.open({ socket: new WebSocket(url), key, topic, ensemble: 'e'.repeat(32), over })
  let confirmed = 0
  for (let life = 0; life < 3; life++) {
    const log = await open(await start(...(life === 0 ? ['--first-start'] : [])))
    const texts = (await log.read()).map(({ end }) => Number(end))
    // One more may have reached the disk, and its answer not the page.
    expect([confirmed, confirmed + 1]).toContain(texts.length)
    expect(texts).toEqual(texts.map((_, n) => n))
    confirmed = texts.length
    const child = server as ChildProcess
    setTimeout(() => child.kill('SIGKILL'), 300)
    const content = [crypto.getRandomValues(new Uint8Array(1000))]
    for (;;) {
      const taken = await log.append({ snapshot: confirmed === 0, end: String(confirmed), content }).then(
        () => true,
        () => false,
      )
      if (!taken) break
      confirmed += 1
    }
  }
  expect(confirmed).toBeGreaterThan(3)
}, 120_000)
