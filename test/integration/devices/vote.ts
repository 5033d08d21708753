import { strict as assert } from 'node:assert'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Tab } from './device.ts'
import { type Ground, optionsOf, withChromiums } from './ground.ts'
import { converged, inspectAll, openKeeper, settled, sleep, startWriting, stopWriting, until, write } from './in-tab.ts'
import { serveSignal, signalUrl } from './stations.ts'

const CUT_MS = 15_000
/** TCP doubles its retransmission timeout, so this much loss stalls a connection for about 3 s. */
const LOSS_MS = 2000

/**
 * The signaling server has the only vote of two devices. Each of them loses its network in turn.
 */
export async function vote(ground: Ground): Promise<void> {
  const { network, report } = ground
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-devices-vote-'))
  await serveSignal(network, 's1', 0, 10_000, true, folder)
  try {
    await withChromiums(ground, ['d1', 'd2'], async (devices) => {
      const tabs = await Promise.all(devices.map((device) => device.open()))
      for (const tab of tabs) await openKeeper(tab, optionsOf('vote', signalUrl(network, 's1')))
      await report.check('the server gets the only vote', () =>
        until('a voter that is no page', 20_000, async () => {
          const all = await inspectAll(tabs)
          const voters = all[0]?.voters ?? []
          return voters.length === 1 && !all.some(({ replica }) => voters.includes(replica)) ? null : `${voters}`
        }),
      )
      // This comes first, because each cut lengthens the timeouts of the replicas.
      await report.check("a stall of the leader's connection to the server causes no election", () =>
        stall(ground, tabs),
      )
      const waits: number[] = []
      for (const whom of ['leader', 'follower', 'leader'] as const)
        await report.check(`the ${whom} loses its network, and the other device writes on`, async () => {
          const leader = await settled(tabs, 1)
          const gone = tabs.find((tab) => (tab === leader) === (whom === 'leader')) as Tab
          waits.push(await cutOff(ground, tabs, gone))
        })
      await report.check('each time within 10 s, and mostly within 5', async () => {
        assert.ok(Math.max(...waits) < 10_000 && (waits.sort((a, b) => a - b)[1] ?? 0) < 5000, `${waits}`)
      })
    })
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Returns for how many milliseconds the other device could not write. */
async function cutOff({ network }: Ground, tabs: readonly Tab[], gone: Tab): Promise<number> {
  const stays = tabs.find((tab) => tab !== gone) as Tab
  for (const tab of tabs) await startWriting(tab, `${tab.device}-${Date.now()}`)
  await sleep(1000)
  for (const other of ['s1', stays.device]) network.cut(gone.device, other)
  const from = Date.now()
  await sleep(CUT_MS)
  const to = Date.now()
  network.heal()
  await settled(tabs, 1)
  await sleep(500)
  const [ofGone, ofStays] = [await stopWriting(gone), await stopWriting(stays)]
  // What was on its way when the network went may have its answer.
  const late = ofGone.filter(({ sent, acked }) => sent > from + 100 && acked !== null && acked < to)
  assert.deepEqual(late, [], 'the device without a network acknowledged')
  const times = ofStays.flatMap(({ acked }) => (acked !== null && acked >= from && acked < to ? [acked] : []))
  const wait = Math.max(...[...times, to].map((at, i) => at - (times[i - 1] ?? from)))
  console.log(`        ${stays.device} waited ${wait} ms`)
  const acked = [...ofGone, ...ofStays].filter((one) => one.acked !== null)
  await converged(
    tabs,
    acked.map(({ path }) => path),
  )
  return wait
}

/** Drops the packets between the leader and the signaling server, while both devices write. */
async function stall({ network }: Ground, tabs: readonly Tab[]): Promise<void> {
  const leader = await settled(tabs, 1)
  const epoch = () => leader.evaluate(async () => (await window.keeper.inspect()).epoch.current)
  for (const tab of tabs) await startWriting(tab, `${tab.device}-${Date.now()}`)
  await sleep(1000)
  const before = await epoch()
  network.cut(leader.device, 's1')
  await sleep(LOSS_MS)
  network.heal()
  await write(leader, '/after-the-stall')
  const writes = (await Promise.all(tabs.map(stopWriting))).flat()
  assert.equal(await epoch(), before, 'the epoch has changed')
  await converged(
    tabs,
    writes.map(({ path }) => path),
  )
}
