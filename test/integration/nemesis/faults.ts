import { setTimeout as sleep } from 'node:timers/promises'
import type { PostgresHost } from '../servers/hosts.ts'
import { type Cluster, type Device, within } from './cluster.ts'

export interface Strike {
  readonly cluster: Cluster
  readonly device: Device
  /** How long the fault lasts, in milliseconds. */
  readonly ms: number
  /** A random number in [0, 1). */
  readonly chance: number
}

export interface Fault {
  /** What no other fault may touch meanwhile. Default: the device. */
  readonly needs?: 'server' | 'all devices'
  /** The library survives this only while the server has the vote, so nothing else is going on. */
  readonly needsVoteAtServer?: true
  readonly needsPostgres?: true
  /** Causes the fault, and undoes it. Tabs that it ends are opened again afterwards. */
  strike(strike: Strike): Promise<unknown>
}

/** Stops a process that this run has started, as a shut lid does. */
export async function suspend(pid: number, ms: number): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  await sleep(ms)
  process.kill(pid, 'SIGCONT')
}

const network = (mode: 'refuse' | 'hold'): Fault => ({
  async strike({ device: { relay }, ms }) {
    relay.mode = mode
    if (mode === 'refuse') relay.reset()
    await sleep(ms)
    relay.mode = 'pass'
  },
})

/** `one`: the number of a random process. */
const withPostgres = (strike: (host: PostgresHost, ms: number, one: number) => Promise<void>): Fault => ({
  needs: 'server',
  needsPostgres: true,
  strike: ({ cluster: { server }, ms, chance }) =>
    strike(server as PostgresHost, ms, Math.floor(chance * server.urls.length)),
})

/** Writes enough for several snapshots at the server. */
async function writeLarge({ cluster, device: { tab }, ms }: Strike): Promise<void> {
  const until = performance.now() + ms
  while (tab !== null && !tab.life.isOver && performance.now() < until)
    await within(ms, Promise.all([cluster.call(tab, 'large', 700_000), sleep(300)]))
}

export const FAULTS: Readonly<Record<string, Fault>> = {
  'close the tab': {
    async strike({ cluster, device, ms }) {
      await cluster.abandon(device)?.puppet.page.close()
      await sleep(ms / 3)
    },
  },
  'kill the browser': {
    async strike({ cluster, device, ms }) {
      await cluster.kill(device)
      await sleep(ms / 2)
    },
  },
  'kill all browsers': {
    needs: 'all devices',
    strike: ({ cluster }) => Promise.all(cluster.devices.map((device) => cluster.kill(device))),
  },
  'suspend the tab': { strike: async ({ device: { tab }, ms }) => tab && suspend(tab.puppet.pid, ms) },
  'cut the way to the server': network('refuse'),
  'hold the way to the server': network('hold'),
  // No new link comes about either, because that needs signals.
  'go offline': {
    async strike(strike) {
      const { tab } = strike.device
      await Promise.all([network('hold').strike(strike), tab && within(1000, strike.cluster.call(tab, 'disconnect'))])
    },
  },
  'forget the connections': { strike: async ({ device }) => device.relay.forget() },
  'delay the way to the server': {
    async strike({ device: { relay }, ms, chance }) {
      relay.delay = 100 + 800 * chance
      await sleep(ms)
      relay.delay = 0
    },
  },
  'write large values': { strike: writeLarge },
  'kill the browser amid large values': {
    async strike(strike) {
      const { cluster, device, ms } = strike
      device.relay.rate.up = 1_000_000
      await Promise.all([writeLarge(strike), sleep(ms / 2).then(() => cluster.kill(device))])
      device.relay.rate.up = Number.POSITIVE_INFINITY
    },
  },
  'clear the storage': {
    needsVoteAtServer: true,
    async strike({ cluster, device, chance }) {
      if (chance < 0.5) return cluster.wipe(device)
      const page = cluster.abandon(device)?.puppet.page
      if (page === undefined) return
      const session = await page.createCDPSession()
      await session.send('Storage.clearDataForOrigin', { origin: new URL(page.url()).origin, storageTypes: 'all' })
      await sleep(1000)
      await page.close()
    },
  },
  'kill the server': {
    needs: 'server',
    async strike({ cluster: { server }, ms }) {
      await server.kill()
      await sleep(ms / 2)
      await server.start()
    },
  },
  'suspend the server': {
    needs: 'server',
    async strike({ cluster: { server }, ms }) {
      server.signal('SIGSTOP')
      await sleep(ms)
      server.signal('SIGCONT')
    },
  },
  'kill one process': withPostgres(async (host, ms, one) => {
    await host.programs[one]?.stop()
    await sleep(ms / 2)
    await host.startOne(one)
  }),
  // It wakes with a cache and with connections that the others have long replaced.
  'suspend one process': withPostgres((host, ms, one) => suspend(host.programs[one]?.pid as number, ms)),
  'crash the database': withPostgres(async ({ database }, ms) => {
    await database.crash()
    await sleep(ms / 3)
    await database.start()
  }),
  // The quota stays until the next restart, so the pages must recover while the server is full.
  'fill the quota': {
    needs: 'server',
    async strike(strike) {
      const { server } = strike.cluster
      const quota = Math.ceil((await server.bytes()) * (0.5 + strike.chance)) + 1
      await server.kill()
      await server.start('--keep-bytes-per-ensemble', String(quota))
      await writeLarge(strike)
    },
  },
}
