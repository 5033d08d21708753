import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Device, startChromium, type Tab } from '../../test/integration/devices/device.ts'
import { optionsOf } from '../../test/integration/devices/ground.ts'
import { openKeeper } from '../../test/integration/devices/in-tab.ts'
import { Network } from '../../test/integration/devices/network.ts'
import { buildPages } from '../../test/integration/devices/pages.ts'
import { servePages, serveSignal, signalUrl } from '../../test/integration/devices/stations.ts'

export interface BrowserPoolShape {
  readonly devices: number
  /** Milliseconds. */
  readonly roundTrip: number
  /** Of each uplink. Default: no limit. */
  readonly mbit?: number
  /** The share of packets that are lost. Default 0. */
  readonly loss?: number
}

/**
 * Calls `use` with one tab of one Chromium on each device, in real time. Devices are network
 * namespaces, and the signaling server stores the log.
 */
export async function withBrowserPool<T>(
  shape: BrowserPoolShape,
  use: (tabs: readonly Tab[], network: Network) => Promise<T>,
): Promise<T> {
  const names = Array.from({ length: shape.devices }, (_, i) => `d${i + 1}`)
  const pages = await buildPages()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-pool-'))
  const network = new Network([...names, 'server'])
  const devices: Device[] = []
  try {
    await network.delay(shape.roundTrip / 2, shape)
    const origin = await servePages(network, 'server', pages.directory)
    await serveSignal(network, 'server', 0, undefined, true, folder)
    const open = async (name: string): Promise<Tab> => {
      const device = await startChromium(network, name, origin)
      devices.push(device)
      return device.open()
    }
    const tabs = await Promise.all(names.map(open))
    for (const tab of tabs)
      await openKeeper(tab, { ...optionsOf('pool', signalUrl(network, 'server')), iceServers: [] })
    return await use(tabs, network)
  } finally {
    await Promise.all(devices.map((device) => device.close()))
    network.remove()
    pages.remove()
    rmSync(folder, { recursive: true, force: true })
  }
}
