import { readFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { AWAKE, type Puppet, Puppets } from '../test/browser/puppets.ts'
import { Relay } from '../test/browser/relay.ts'
import { serve } from '../test/browser/serve.ts'
import { LogServer } from '../test/browser/server-vote.ts'
import { machine, median } from './report.ts'

/** 20 Mbit/s, and a round trip of 40 ms. */
const UPLINK_BYTES = 2_500_000
const DELAY_MS = 20
const VALUE_BYTES = 500_000
const NODES = 200
const TASKS = 100_000
const TASKS_PER_CALL = 1000
/** What a device lacks, in writes of 10 kB. */
const LACKED_WRITES = 10

/** Each writes its data through the page's keeper, and has a word for them. */
const LOADS: Readonly<Record<string, { readonly name: string; fill(tab: Puppet): Promise<void> }>> = {
  nodes: {
    name: `${(NODES * VALUE_BYTES) / 1e6} MB of nodes`,
    async fill({ page }) {
      for (let n = 0; n < NODES; n++)
        await page.evaluate(
          async (path, bytes) => void (await window.keeper.create(path, new Uint8Array(bytes))),
          `/n${n}`,
          VALUE_BYTES,
        )
    },
  },
  tasks: {
    name: `${TASKS.toLocaleString('en-US')} waiting tasks`,
    async fill({ page }) {
      for (let from = 0; from < TASKS; from += TASKS_PER_CALL)
        await page.evaluate(
          async (first, count) => {
            const queue = window.keeper.queue('bench')
            await Promise.all(Array.from({ length: count }, (_, n) => queue.add('work', { n: first + n })))
          },
          from,
          TASKS_PER_CALL,
        )
    },
  },
}

const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(bytes < 1e7 ? 2 : 0)} MB`
const secondsSince = (start: number): string => `${((performance.now() - start) / 1000).toFixed(0)} s`
const peakMemory = (pid: number): string =>
  megabytes(1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]))

/** A browser behind a line of its own. */
class Device {
  readonly #browser: Puppets
  readonly relay: Relay

  constructor(origin: string, relay: Relay) {
    this.#browser = new Puppets(origin, AWAKE)
    this.relay = relay
  }

  /** Starts the browser, opens the ensemble, and writes once. Prints what that has cost. */
  async open(what: string | null): Promise<Puppet> {
    await this.#browser.start()
    const tab = await this.#browser.open()
    const [began, before] = [performance.now(), this.relay.bytes.down]
    await tab.page.evaluate(async (url) => {
      window.told = []
      window.keeper = await window.tabkeeper.Keeper.open({
        ...{ ensemble: 'bench', secret: 'a secret of 16 bytes or more', signaling: [url] },
        onNotice: ({ code, message }) => window.told.push(`${code}: ${message}`),
      })
      window.keeper.addEventListener('state', ({ detail }) => window.told.push(`state ${detail.state}`))
      await window.keeper.create('/small', '', { ifMissing: true })
      await window.keeper.setData('/small', 'opened')
    }, this.relay.url)
    const downloaded = megabytes(this.relay.bytes.down - before)
    if (what !== null)
      console.log(
        `| ${what} | ${downloaded} downloaded, writes after ${secondsSince(began)}, peak ${peakMemory(tab.pid)} |`,
      )
    return tab
  }

  quit = (): Promise<void> => this.#browser.quit()
  end = (): Promise<unknown> => Promise.all([this.#browser.end(), this.relay.close()])
}

const overwrite = ({ page }: Puppet, bytes: number): Promise<void> =>
  page.evaluate(async (length) => {
    await window.keeper.create('/large', '', { ifMissing: true })
    await window.keeper.setData('/large', new Uint8Array(length))
  }, bytes)

/** Writes until a snapshot begins, and then measures small writes until it is current. */
async function measureSnapshot(tab: Puppet, { relay }: Device, server: LogServer): Promise<void> {
  // The server grows by more than was written once the snapshot is on its way.
  for (let surplus = 0; surplus < 2 * VALUE_BYTES;) {
    const before = await server.bytes()
    await overwrite(tab, VALUE_BYTES)
    surplus = Math.max(0, surplus + (await server.bytes()) - before - 1.1 * VALUE_BYTES)
  }
  relay.rate.up = UPLINK_BYTES
  relay.delay = DELAY_MS
  const [began, longest] = [performance.now(), await server.bytes()]
  const waits: number[] = []
  while ((await server.bytes()) >= longest) {
    const sent = performance.now()
    await overwrite(tab, 100)
    waits.push(performance.now() - sent)
    await sleep(100)
  }
  const sizes = `${megabytes(longest)} to ${megabytes(await server.bytes())}`
  console.log(`| the snapshot | ${secondsSince(began)}; it shrinks the log from ${sizes} |`)
  const times = `median ${median(waits).toFixed(0)} ms, longest ${Math.max(...waits).toFixed(0)} ms`
  console.log(`| ${waits.length} pairs of small writes meanwhile | ${times} |`)
  const told = await tab.page.evaluate(() => window.told)
  console.log(`| changes of the session's state, and notices | ${told.join('; ') || 'none'} |`)
  console.log(`| peak memory | the page ${peakMemory(tab.pid)}, the server ${peakMemory(server.pid)} |`)
}

async function measure(load: (typeof LOADS)[string], origin: string): Promise<void> {
  const server = new LogServer()
  await server.start('--first-start')
  const device = async (): Promise<Device> => new Device(origin, await Relay.to(Number(new URL(server.url).port)))
  const [ann, bob] = [await device(), await device()]
  try {
    console.log(`\n| ${load.name} | |\n| --- | --- |`)
    let tab = await ann.open(null)
    await tab.page.evaluate(async () => {
      await window.keeper.invitation()
      for (let isHere = true; isHere; await new Promise((resolve) => setTimeout(resolve, 100))) {
        const { voters, replica, joint } = await window.keeper.inspect()
        isHere = joint || voters.includes(replica)
      }
    })
    await load.fill(tab)
    const { znodes, dataBytes } = await tab.page.evaluate(async () => (await window.keeper.inspect()).tree)
    console.log(`| the tree | ${znodes} nodes with ${megabytes(dataBytes)} of data |`)
    await measureSnapshot(tab, ann, server)
    await ann.quit()
    tab = await bob.open('a new device')
    for (let n = 0; n < LACKED_WRITES; n++) await overwrite(tab, 10_000)
    await bob.quit()
    await ann.open('a device that lacks 100 kB')
  } finally {
    await Promise.all([ann, bob].map((one) => one.end()))
    await server.end()
  }
}

/** Measures writes during a snapshot at the server that has the vote, and downloads after it. */
export async function benchSnapshot(): Promise<void> {
  const before = loadavg()
  const site = await serve()
  try {
    for (const [name, load] of Object.entries(LOADS))
      if ([undefined, name].includes(process.argv[3])) await measure(load, site.origin)
    console.log(machine(before, []))
  } finally {
    await site.close()
  }
}
