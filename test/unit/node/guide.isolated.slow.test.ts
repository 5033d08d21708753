// @module-tag full
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import WebSocket from 'ws'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { routeOf } from '../../../src/node/index.ts'
import { blocksOf } from '../../fixtures/documents.ts'

const TEST = 'test/unit/node/guide.isolated.slow.test.ts'
const [gateway = '', both = ''] = blocksOf(TEST, 'docs/reference/gateways.md', 2)
const [attached = ''] = blocksOf(TEST, 'docs/reference/hosting.md', 1)

/**
 * Runs a program in a process and a folder of its own. Calls `whilePrinted` with its first output,
 * and then ends the process, if it has not ended by itself.
 */
async function runExample(program: string, whilePrinted: (line: string) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-guide-'))
  const source = new URL('../../../src/node/index.ts', import.meta.url).href
  writeFileSync(join(folder, 'example.mts'), program.replace('tabkeeper/node', source))
  const child = spawn(process.execPath, ['example.mts'], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = new Promise((resolve) => child.once('exit', resolve))
  try {
    const printed = new Promise<string>((resolve) => child.stdout.once('data', (text) => resolve(String(text))))
    await whilePrinted(await Promise.race([printed, ended.then((code) => `ended with ${code}`)]))
  } finally {
    child.kill()
    await ended
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

test('the example of docs/reference/gateways.md starts a gateway and ends', () =>
  runExample(gateway, async (line) => {
    expect(line).toMatch(/^ZooKeeper clients can connect to 127\.0\.0\.1:\d+\n$/)
  }))

test('a member can join the combined signaling server and gateway of docs/reference/gateways.md', {
  timeout: 90_000,
}, async () => {
  const taken = createServer().listen(0, '127.0.0.1')
  await once(taken, 'listening')
  const { port } = taken.address() as AddressInfo
  await new Promise((resolve) => taken.close(resolve))
  await runExample(both.replaceAll('8787', String(port)).replace('2181', '0'), async (line) => {
    expect(line).toBe('ready\n')
    const data = mkdtempSync(join(tmpdir(), 'tabkeeper-guide-'))
    // It resolves once the other gateway has answered.
    const member = await Gateway.start({
      listen: { host: '127.0.0.1', port: 0 },
      data,
      ensemble: { name: 'shared', secret: 'open sesame', signal: [`ws://127.0.0.1:${port}`] },
    })
    await expect.poll(async () => (await member.inspect()).serving).toBe(true)
    await member.close()
    rmSync(data, { recursive: true, force: true })
  })
})

test('the server of docs/reference/hosting.md accepts users only for their own ensemble', async () => {
  const before = `
    import { createServer } from 'node:http'
    const httpServer = createServer().listen(0, '127.0.0.1', () => console.log(httpServer.address().port))
    const userOf = async ({ headers }) => /^user=(.*)/.exec(headers.cookie)?.[1] ?? null`
  const route = await routeOf('notes-ann')
  return runExample(`${before}\n${attached.replace('keep:', 'firstStart: true, keep:')}`, async (port) => {
    const answer = (cookie: string): Promise<string> =>
      new Promise((resolve) => {
        const socket = new WebSocket(`ws://127.0.0.1:${port.trim()}/signal?route=${route}`, { headers: { cookie } })
        socket.once('open', () => resolve('welcome'))
        socket.once('error', ({ message }) => resolve(message))
      })
    expect(await answer('user=ann')).toBe('welcome')
    expect(await answer('user=eve')).toBe('Unexpected server response: 401')
  })
})
