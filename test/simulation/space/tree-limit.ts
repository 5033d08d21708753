// Three tabs with different values of `treeBytesMax` write concurrently, while links break and pages
// reload. Each must refuse only its own client's writes, and only from its own limit. All must hold
// exactly the acknowledged nodes, also if those exceed their limits.
import { hasCode } from '../../../src/base/errors.ts'
import type { Client } from '../../../src/client/client.ts'
import { linkAll } from '../../unit/replica/tabs.ts'
import { during } from '../../unit/replica/virtual-time.ts'
import { Random } from '../random.ts'
import { FullBrowser, type SpaceReport } from './browser.ts'

const STEPS = 40
const AMPLE_QUOTA = 1e10
/** The nodes that every tree has take less than this many bytes. */
const OTHER_BYTES = 5000

export class TreeLimitRun {
  readonly #random: Random
  readonly #limits: readonly number[]
  readonly #browser: FullBrowser
  /** The documented size of each acknowledged node. */
  readonly #acknowledged = new Map<string, number>()
  #names = 0

  constructor(seed: number) {
    this.#random = new Random(seed, 'tree limit')
    // The first tab leads at first, and the seed decides whether its limit is the lowest.
    const limits = [this.#random.int(20_000, 100_000), this.#random.int(200_000, 400_000), Number.POSITIVE_INFINITY]
    this.#limits = limits.map((_, at) => limits[(at + seed) % limits.length] as number)
    this.#browser = new FullBrowser(limits.length, AMPLE_QUOTA, this.#limits)
  }

  live(): Promise<SpaceReport> {
    return this.#browser.report(this.#play())
  }

  async #play(): Promise<void> {
    const browser = this.#browser
    const { time } = browser
    await browser.connect()
    await during(time, (browser.clients[0] as Client).create('/data'))
    for (let step = 0; step < STEPS; step++) {
      const kind = this.#random.pick(['create', 'create', 'create', 'create', 'delete', 'reload'] as const)
      if (kind === 'reload') await browser.reload()
      else if (kind === 'delete') await this.#delete(this.#random.int(1, 60))
      else await this.#create()
      await this.#compare()
    }
    await this.#delete(Number.POSITIVE_INFINITY)
    await this.#compare()
    await during(time, Promise.all(browser.clients.map((client, at) => client.create(`/again-${at}`, 'x'))))
  }

  get #bytes(): number {
    return [...this.#acknowledged.values()].reduce((sum, bytes) => sum + bytes, 0)
  }

  /** All tabs create nodes concurrently. A tab may lose its links meanwhile, and then resends. */
  async #create(): Promise<void> {
    const random = this.#random
    const { time, clients, tabs } = this.#browser
    const before = this.#bytes
    const refusing = new Set<number>()
    const create = async (client: Client, limit: number): Promise<void> => {
      const path = `/data/${this.#names++}`
      const data = new Uint8Array(random.pick([0, 100, 5000]))
      try {
        await client.create(path, data)
      } catch (error) {
        if (!hasCode(error, 'QuotaExceeded') || !error.message.includes('treeBytesMax')) throw error
        refusing.add(limit)
        return this.#browser.count('space-refused')
      }
      if (before >= limit) throw new Error(`a tree of ${before} bytes grew despite a limit of ${limit}`)
      this.#acknowledged.set(path, 600 + path.length + data.length)
    }
    const calls = clients.flatMap((client, at) =>
      Array.from({ length: random.int(1, 12) }, () => create(client, this.#limits[at] as number)),
    )
    const breakLinks = async (): Promise<void> => {
      for (let turns = random.int(0, 30); turns > 0; turns--) await null
      for (const tab of tabs) for (const link of tab.links.splice(0)) link.close('broken')
      await linkAll(tabs)
    }
    await during(time, Promise.all([...calls, random.int(0, 3) === 0 && breakLinks()]))
    const lowest = this.#bytes + OTHER_BYTES
    for (const limit of refusing)
      if (limit > lowest) throw new Error(`a write was refused at ${this.#bytes} bytes, below the limit of ${limit}`)
  }

  async #delete(count: number): Promise<void> {
    const { time, clients } = this.#browser
    const paths = [...this.#acknowledged.keys()].slice(0, count)
    await during(time, Promise.all(paths.map((path) => this.#random.pick(clients).delete(path))))
    for (const path of paths) this.#acknowledged.delete(path)
  }

  async #compare(): Promise<void> {
    const { time, clients, tabs } = this.#browser
    await time.advance(3000)
    const expected = [...this.#acknowledged.keys()].sort().join()
    for (const client of clients) {
      await during(time, client.sync('/'))
      const { children } = await during(time, client.getChildren('/data'))
      const paths = children.map((name) => `/data/${name}`)
      if (paths.sort().join() !== expected) throw new Error('a tree differs from the acknowledged writes')
    }
    if (tabs.some(({ ended }) => ended)) throw new Error('a replica has ended')
  }
}
