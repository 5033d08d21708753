// The tabs of one browser fill its quota with nodes and files, and are reloaded. From whatever
// state that leads to, a page must open, find every acknowledged write, delete, and write again.
import { hasCode } from '../../../src/base/errors.ts'
import type { Client } from '../../../src/client/client.ts'
import { reservingDraft } from '../../../src/files/reserving-draft.ts'
import { die } from '../../unit/replica/one-browser.ts'
import { linkAll, Tab } from '../../unit/replica/tabs.ts'
import { during, VirtualTime } from '../../unit/replica/virtual-time.ts'
import { Random } from '../random.ts'
import { Quota } from './quota.ts'

const STEPS = 60

export class SpaceRun {
  readonly #time = new VirtualTime()
  readonly #random: Random
  readonly #quota: Quota
  readonly #tabs: readonly Tab[]
  #clients: readonly Client[] = []
  /** The length of each node's last acknowledged data. */
  readonly #acknowledged = new Map<string, number>()
  readonly #marks = { 'space-refused': 0, 'space-reloaded': 0 }
  #names = 0

  constructor(seed: number) {
    this.#random = new Random(seed, 'space')
    this.#quota = new Quota(this.#time, this.#random.int(10, 50) * 1e6)
    const ids = seed % 2 === 0 ? [1, 2, 3] : [1]
    this.#tabs = ids.map((id) => new Tab(this.#time, id, { browser: 'the browser' }, this.#quota.openLog))
  }

  async live(): Promise<{ failure: string | null; virtualMs: number; marks: Record<string, number> }> {
    const failure = await this.#play().then(
      () => null,
      (error) =>
        `${error}; ${this.#quota.free} bytes free; ${[...new Set(this.#tabs.flatMap(({ notices }) => notices))]}`,
    )
    return { failure, virtualMs: this.#time.now(), marks: this.#marks }
  }

  async #play(): Promise<void> {
    const time = this.#time
    await this.#connect()
    await during(time, this.#client.create('/data'))
    for (let step = 0; step < STEPS; step++) {
      await this.#step()
      await time.advance(this.#random.pick([0, 0, 0, 100, 1000, 6000]))
      const ended = this.#tabs.find((tab) => tab.ended)
      if (ended) throw new Error(`a replica has ended: ${ended.notices}`)
    }
    await this.#reload()
    const client = this.#client
    const paths = (await during(time, client.getChildren('/data'))).children.map((name) => `/data/${name}`)
    const stats = await during(time, Promise.all(paths.map((path) => client.exists(path))))
    const isRight = paths.every((path, at) => stats[at]?.dataLength === this.#acknowledged.get(path))
    if (!isRight || paths.length !== this.#acknowledged.size)
      throw new Error('the tree differs from the acknowledged writes')
    await during(time, Promise.all(paths.map((path) => client.delete(path))))
    this.#quota.files.files.clear()
    await time.advance(15_000)
    await during(time, client.create('/again', new Uint8Array(300_000)))
  }

  get #client(): Client {
    return this.#random.pick(this.#clients)
  }

  async #connect(): Promise<void> {
    await linkAll(this.#tabs)
    await this.#time.advance(3000)
    this.#clients = this.#tabs.map((tab) => tab.client())
    await during(this.#time, Promise.all(this.#clients.map((client) => client.sync('/'))))
  }

  async #reload(): Promise<void> {
    this.#marks['space-reloaded']++
    await during(this.#time, Promise.all(this.#clients.map((client) => client.close())))
    die(...this.#tabs)
    await during(this.#time, Promise.all(this.#tabs.map(({ replica }) => replica.close())))
    for (const tab of this.#tabs) tab.reopen()
    await this.#connect()
  }

  /** Reloads, or makes a burst of writes from all tabs. */
  async #step(): Promise<void> {
    const random = this.#random
    const kind = random.pick([
      'create',
      'create',
      'create',
      'overwrite',
      'overwrite',
      'delete',
      'file',
      'reload',
    ] as const)
    if (kind === 'reload') return this.#reload()
    const size = random.pick([0, 100, 20_000, 900_000])
    const count = random.int(1, size > 20_000 ? 20 : 200)
    const known = [...this.#acknowledged.keys()]
    const draft = reservingDraft(this.#quota.files, this.#quota.freeSpace, () => this.#tabs[0]?.replica.reserve ?? 0)
    const write = async (at: number): Promise<unknown> => {
      if (kind === 'file') return draft(`${this.#names++}`, size)
      const path = kind === 'create' ? `/data/${this.#names++}` : known[at]
      if (path === undefined) return
      await (kind === 'create'
        ? this.#client.create(path, new Uint8Array(size))
        : this.#client.setData(path, new Uint8Array(size)))
      return this.#acknowledged.set(path, size)
    }
    const refused = (error: unknown): void => {
      if (!hasCode(error, 'QuotaExceeded')) throw error
      this.#marks['space-refused']++
    }
    const calls =
      kind === 'delete'
        ? known.slice(0, count).map((path) => this.#client.delete(path).then(() => this.#acknowledged.delete(path)))
        : Array.from({ length: count }, (_, at) => write(at).catch(refused))
    await during(this.#time, Promise.all(calls))
  }
}
