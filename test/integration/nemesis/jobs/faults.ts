import { setTimeout as sleep } from 'node:timers/promises'
import { suspend } from '../faults.ts'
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
    await pool.abandon(device, tab).page.close()
    await sleep(ms / 3)
  },
  async 'reload a tab'({ pool, device, tab }) {
    const { page } = pool.abandon(device, tab)
    await page.reload()
    await page.waitForFunction('"tabkeeper" in window', { polling: 50 })
    pool.join(device, tab.puppet)
  },
  async 'crash a tab'({ pool, device, tab, ms }) {
    process.kill(pool.abandon(device, tab).pid, 'SIGKILL')
    await sleep(ms / 3)
  },
  'suspend a tab': ({ tab, ms }) => suspend(tab.puppet.pid, ms),
  // A browser leads a process group.
  'suspend the browser': ({ device, ms }) => suspend(-device.browser.pid, ms),
  async 'kill the browser'({ pool, device, ms }) {
    await pool.kill(device)
    await sleep(ms / 3)
  },
  async 'kill the server'({ pool: { server }, ms }) {
    await server.kill()
    await sleep(ms / 2)
    await server.start()
  },
}
