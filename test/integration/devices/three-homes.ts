// The network of three homes and their server.
import { strict as assert } from 'node:assert'
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { codeBlocks } from '../../fixtures/documents.ts'
import { CLI } from '../../fixtures/prebuilt.ts'
import type { Device } from './device.ts'
import { type Ground, withChromiums } from './ground.ts'
import { until } from './in-tab.ts'
import { type Firewall, Network } from './network.ts'
import { servePages } from './stations.ts'

export const HOMES = ['laptop', 'phone', 'guest'] as const

/** Runs the hosting guide's first commands on the server, in this folder. */
async function startAsInTheGuide(network: Network, origin: string, cwd: string): Promise<void> {
  const block = codeBlocks('docs/reference/hosting.md').find(({ code }) => code.startsWith('npx tabkeeper init'))
  const script = String(block?.code)
    .replaceAll('npx tabkeeper', `'${[process.execPath, ...CLI].join("' '")}'`)
    .replace('https://app.example.org', origin)
  assert.match(script, /--stun /)
  const server = spawn(...network.on('server', 'sh', '-ec', script), { cwd })
  let output = ''
  for (const stream of [server.stdout, server.stderr])
    stream.on('data', (text) => {
      output += text
    })
  await until('the signaling server', 60_000, async () => (output.includes('ws://') ? null : output))
}

/** Calls `run` with three browsers behind their own routers, 80 ms apart at 20 Mbit/s. */
export async function inThreeHomes(
  ground: Ground,
  firewall: Firewall,
  loss: number,
  run: (devices: readonly Device[], homes: Ground) => Promise<void>,
): Promise<void> {
  const network = new Network(['server', ...HOMES.map((home) => `r-${home}`)], 'homes-')
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-homes-'))
  const remove = (): void => {
    network.remove()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
  process.once('exit', remove)
  try {
    await network.delay(40, { mbit: 20, loss })
    for (const home of HOMES) network.addHome(home, `r-${home}`, firewall)
    const origin = await servePages(network, 'server', ground.pages)
    await startAsInTheGuide(network, origin, folder)
    const homes = { ...ground, network, origin }
    await withChromiums(homes, HOMES, (devices) => run(devices, homes))
  } finally {
    process.off('exit', remove)
    remove()
  }
}
