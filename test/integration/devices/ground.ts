import type { KeeperOpenOptions } from '../../../src/index.ts'
import type { Report } from '../../fixtures/report.ts'
import { type Device, startChromium } from './device.ts'
import type { Network } from './network.ts'

/** What every part of the test needs. */
export interface Ground {
  readonly network: Network
  /** The origin of the pages. */
  readonly origin: string
  /** The directory whose files that origin serves. */
  readonly pages: string
  readonly report: Report
  /** Makes every cut for every duration. */
  readonly long: boolean
}

export const SECRET = 'correct horse battery staple'
export const DEVICES = ['d1', 'd2', 'd3', 'd4', 's1', 's2'] as const

/**
 * The session timeout is longer than every cut, so that writes during a cut are answered after it.
 */
export const optionsOf = (ensemble: string, ...signaling: readonly string[]): KeeperOpenOptions => ({
  ensemble,
  signaling,
  secret: SECRET,
  sessionTimeout: 60_000,
})

/** Calls `run` with a Chromium on each of these devices, and closes them in any case. */
export async function withChromiums(
  { network, origin }: Ground,
  names: readonly string[],
  run: (devices: Device[]) => Promise<void>,
): Promise<void> {
  const devices: Device[] = []
  try {
    for (const name of names) devices.push(await startChromium(network, name, origin))
    await run(devices)
  } finally {
    await Promise.all(devices.map((device) => device.close()))
  }
}
