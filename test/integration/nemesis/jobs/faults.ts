import { setTimeout as sleep } from 'node:timers/promises'
import { killFamily } from '../../engines/process.ts'
import { suspend } from '../faults.ts'
import { NODE_FAULTS } from './node-member.ts'
import type { Device, Pool, Tab } from './pool.ts'

interface Strike {
  readonly pool: Pool
  readonly device: Device
  readonly tab: Tab
  /** How long the fault lasts, in milliseconds. */
  readonly ms: number
}

/** Each fault strikes a member or the guest. Tabs that it ends are opened again afterwards. */
export const JOB_FAULTS: Readonly<Record<string, (strike: Strike) => Promise<void>>> = {
  async 'close a tab'({ pool, device, tab, ms }) {
    await pool.abandon(device, tab).close()
    await sleep(ms / 3)
  },
  async 'reload a tab'({ pool, device, tab }) {
    await pool.abandon(device, tab).reload()
    pool.join(device, tab.page)
  },
  async 'crash a tab'({ pool, device, tab, ms }) {
    process.kill(await pool.abandon(device, tab).pid(), 'SIGKILL')
    await sleep(ms / 3)
  },
  'suspend a tab': async ({ tab, ms }) => suspend(await tab.page.pid(), ms),
  // A browser leads a process group.
  'suspend the browser': ({ device, ms }) => suspend(-device.browser.pid, ms),
  async 'kill the browser'({ pool, device, ms }) {
    await pool.kill(device)
    await sleep(ms / 3)
  },
  async 'kill the server'({ pool: { server }, ms }) {
    await server?.kill()
    await sleep(ms / 2)
    await server?.start()
  },
  // iOS does these two to a browser in the background.
  'abort transactions': async ({ pool, tab }) => void (await pool.call(tab, 'abortTransactions')),
  async 'kill the network process'({ pool, device }) {
    device.blobLosses++
    device.networkKilledAt = performance.now()
    if (killFamily(device.browser.pid, 'WebKitNetwork') === 0) pool.failures.push('there is no network process')
  },
}

/** The faults of a Chromium with a service worker, which is also stopped throughout the run. */
export const SERVICE_WORKER_FAULTS: readonly string[] = [
  'close a tab',
  'reload a tab',
  'crash a tab',
  'suspend a tab',
  'kill the browser',
]

/** Returns the faults for an engine's name, or for the pool of Chromiums. */
export function jobFaultsOf(engine: string | undefined): readonly string[] {
  const common = ['close a tab', 'reload a tab']
  if (engine === undefined)
    return [
      ...common,
      'crash a tab',
      'suspend a tab',
      'suspend the browser',
      'kill the browser',
      'kill the server',
      ...Object.keys(NODE_FAULTS),
    ]
  // Only WebKit has its storage in a process that it can survive.
  return [
    ...common,
    'kill the browser',
    'abort transactions',
    ...(engine.startsWith('WebKit') ? ['kill the network process'] : []),
  ]
}
