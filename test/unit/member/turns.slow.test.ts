import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { hasCode } from '../../../src/base/errors.ts'
import { isWitness } from '../../../src/base/witness-id.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { RUNS_ALONE } from '../../fixtures/alone.ts'
import { ENSEMBLE, link } from '../replica/tabs.ts'
import { KeptDevice, RealTime } from './server-log-devices.ts'

/* The product's replicas, and a signaling server that keeps their log and has the vote. */

let folder: string
let server: SignalServer
let times: RealTime[]
let devices: KeptDevice[]
const start = (port = 0, firstStart = false): Promise<SignalServer> =>
  SignalServer.start({ listen: { host: '127.0.0.1', port }, keep: folder, firstStart })
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'turns-'))
  server = await start(0, true)
  times = [new RealTime(), new RealTime()]
  const key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  devices = times.map((time, i) => new KeptDevice(time, i + 1, key, () => `ws://127.0.0.1:${server.address.port}`))
})
afterEach(async () => {
  for (const device of devices) if (device.isOn) await device.off()
  for (const time of times) time.stop()
  await server.close()
  for (const one of [folder, `${folder}-copy`]) await rm(one, { recursive: true, force: true })
})

/** The server goes on with another folder: an earlier state of its own, or an empty one (null). */
async function restore(copy: string | null): Promise<void> {
  const { port } = server.address
  await server.close()
  await rm(folder, { recursive: true, force: true })
  if (copy !== null) await cp(copy, folder, { recursive: true })
  server = await start(port, copy === null)
}

async function backUp(): Promise<string> {
  const { port } = server.address
  await server.close()
  await cp(folder, `${folder}-copy`, { recursive: true })
  server = await start(port)
  return `${folder}-copy`
}

const voteIsThere = (device: KeptDevice) =>
  expect.poll(() => device.voters.map((id) => isWitness(ENSEMBLE, id)), { interval: 20 }).toEqual([true])

/** Writes, however long it takes. Returns for how many milliseconds. */
async function write(device: KeptDevice, path: string): Promise<number> {
  const began = performance.now()
  for (let isRetry = false; ; isRetry = true) {
    const done = await Promise.race([
      device.client.create(path).then(
        () => true,
        // An earlier attempt may have been committed although its reply was lost.
        (error: unknown) => isRetry && hasCode(error, 'NodeExists'),
      ),
      new Promise((resolve) => setTimeout(resolve, 8000, null)),
    ])
    if (done === true) return performance.now() - began
    device.client = device.tab.client()
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}
const paths = async (device: KeptDevice): Promise<readonly string[]> =>
  [...(await device.client.getChildren('/')).children].filter((name) => name !== 'zookeeper' && name !== 'tk').sort()

describe('the vote at a signaling server', () => {
  test('lets two devices that are never online together write in turn, also after a server restart', async () => {
    const [ann, bob] = devices as [KeptDevice, KeptDevice]
    await bob.off()
    await write(ann, '/0')
    ann.moves = true
    await voteIsThere(ann)
    await write(ann, '/1')
    const all = ['0', '1']
    let now = ann
    for (let turn = 2; turn < 8; turn++) {
      await now.off()
      if (turn % 3 === 0) {
        const { port } = server.address
        await server.close()
        server = await start(port)
      }
      now = turn % 2 === 0 ? bob : ann
      now.on()
      const took = await write(now, `/${turn}`)
      console.log(`turn ${turn}: writes after ${took.toFixed(0)} ms`)
      if (RUNS_ALONE) expect(took).toBeLessThan(10_000)
      all.push(String(turn))
      expect(await paths(now)).toEqual(all)
    }
  }, 120_000)

  test('lets either device continue writing when the other one becomes unreachable', async () => {
    const [ann, bob] = devices as [KeptDevice, KeptDevice]
    await link(ann.tab, bob.tab)
    await write(ann, '/0')
    ann.moves = true
    await voteIsThere(ann)
    await write(bob, '/1')
    for (let round = 2; round < 6; round++) {
      const [gone, stays] = (ann.role === 'leading') === (round !== 3) ? [ann, bob] : [bob, ann]
      const was = gone.role
      await gone.off()
      const took = await write(stays, `/${round}`)
      console.log(`${was} is off: the other one writes after ${took.toFixed(0)} ms`)
      if (RUNS_ALONE) expect(took).toBeLessThan(10_000)
      gone.on()
      await link(ann.tab, bob.tab)
      await write(gone, `/${round}-back`)
      expect(await paths(gone)).toEqual(await paths(stays))
    }
  }, 120_000)

  test('recovers after the server is restored from a backup, if a device with newer data is first', async () => {
    const [ann, bob] = devices as [KeptDevice, KeptDevice]
    await bob.off()
    await write(ann, '/0')
    ann.moves = true
    await voteIsThere(ann)
    await write(ann, '/1')
    const copy = await backUp()
    await write(ann, '/2')
    await restore(copy)
    const took = await write(ann, '/3')
    console.log(`after the restore: writes after ${took.toFixed(0)} ms`)
    if (RUNS_ALONE) expect(took).toBeLessThan(15_000)
    await ann.off()
    bob.on()
    await write(bob, '/4')
    expect(await paths(bob)).toEqual(['0', '1', '2', '3', '4'])
  }, 120_000)

  test('never merges a restored server log with newer writes of a device, which keeps them as a copy', async () => {
    const [ann, bob] = devices as [KeptDevice, KeptDevice]
    await bob.off()
    await write(ann, '/0')
    ann.moves = true
    await voteIsThere(ann)
    // By then the server has the end of the change, too. Before that, Bob would wait for Ann.
    await write(ann, '/1')
    const copy = await backUp()
    await write(ann, '/only-ann')
    await ann.off()
    await restore(copy)
    bob.on()
    await write(bob, '/bob')
    expect(await paths(bob)).toEqual(['0', '1', 'bob'])
    await bob.off()
    ann.on()
    await write(ann, '/ann-again')
    expect(await paths(ann)).toEqual(['0', '1', 'ann-again', 'bob'])
    expect(ann.tab.disk.copies).toHaveLength(1)
  }, 120_000)

  test('is lost with the folder of the server, and each device reports the loss', async () => {
    const [ann, bob] = devices as [KeptDevice, KeptDevice]
    await bob.off()
    await write(ann, '/0')
    ann.moves = true
    await voteIsThere(ann)
    await restore(null)
    await expect.poll(() => ann.tab.notices).toContain('lost')
    expect(server.health.kept).toEqual({ ensembles: 0, bytes: 0 })
  }, 60_000)
})
