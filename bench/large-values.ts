import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Client } from '../src/client/client.ts'
import { Gateway } from '../src/node/gateway/gateway.ts'
import { nodeClock } from '../src/node/gateway/node-platform.ts'
import { connectTcp } from '../src/node/net/tcp-pipe.ts'
import { HOST } from '../test/fixtures/free-ports.ts'
import { machine } from './report.ts'

const MB = 1_000_000
const WRITES = 1000
const NODES = 10

/** The size of all files in this folder and below it, in bytes. */
function sizeOf(folder: string): number {
  let bytes = 0
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    // A log's files come and go while it is compacted.
    const file = statSync(join(folder, name), { throwIfNoEntry: false })
    if (file?.isFile()) bytes += file.size
  }
  return bytes
}

/**
 * `npm run bench -- large-values`: writes 1,000 values of 1 MB into ten znodes of a gateway, one
 * after the other, and starts it again. Shows how large its folder gets, and how long the start
 * takes.
 */
export async function benchLargeValues(): Promise<void> {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-large-values-'))
  const load = loadavg()
  const start = () => Gateway.start({ listen: { host: HOST, port: 0 }, data })
  let gateway = await start()
  try {
    const { port } = gateway.address
    const client = Client.connect(() => connectTcp(HOST, port), { clock: nodeClock, random: Math.random })
    for (let i = 0; i < NODES; i++) await client.create(`/n${i}`)
    const value = new Uint8Array(MB)
    let largest = 0
    const began = performance.now()
    for (let i = 0; i < WRITES; i++) {
      // Content that cannot be compressed, and differs each time.
      for (let at = 0; at < MB; at += 65_536) crypto.getRandomValues(value.subarray(at, at + 65_536))
      await client.setData(`/n${i % NODES}`, value)
      if (i % 10 === 9) largest = Math.max(largest, sizeOf(data))
    }
    const each = (performance.now() - began) / WRITES
    await client.close()
    await gateway.close()
    const closed = sizeOf(data)
    const again = performance.now()
    gateway = await start()
    const took = performance.now() - again
    console.log(machine(load, []))
    console.log('| a write | folder, at most | folder, closed | next start |')
    console.log('| --- | --- | --- | --- |')
    const sizes = [largest, closed].map((bytes) => `${Math.round(bytes / MB)} MB`)
    console.log(`| ${[`${each.toFixed(0)} ms`, ...sizes, `${Math.round(took)} ms`].join(' | ')} |`)
  } finally {
    await gateway.close()
    rmSync(data, { recursive: true, force: true })
  }
}
