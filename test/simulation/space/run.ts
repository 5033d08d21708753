// The tabs of one browser fill its quota with nodes and files, and are reloaded. From whatever
// state that leads to, a page must open, find every acknowledged write, delete, and write again.
// Each seed then lets a full queue drain (drain.ts), and fills the tree (tree-limit.ts).
import { hasCode } from '../../../src/base/errors.ts'
import type { Client } from '../../../src/client/client.ts'
import { reservingDraft } from '../../../src/files/reserving-draft.ts'
import { during } from '../../unit/replica/virtual-time.ts'
import { Random } from '../random.ts'
import { FullBrowser, type SpaceReport } from './browser.ts'
import { DrainRun } from './drain.ts'
import { TreeLimitRun } from './tree-limit.ts'

const STEPS = 60

export class SpaceRun {
  readonly #seed: number
  readonly #random: Random
  readonly #browser: FullBrowser
  /** The length of each node's last acknowledged data. */
  readonly #acknowledged = new Map<string, number>()
  #names = 0

  constructor(seed: number) {
    this.#seed = seed
    this.#random = new Random(seed, 'space')
    this.#browser = new FullBrowser(seed % 2 === 0 ? 3 : 1, this.#random.int(10, 50) * 1e6)
  }

  async live(): Promise<SpaceReport> {
    let report = await this.#browser.report(this.#play())
    for (const Run of [DrainRun, TreeLimitRun]) {
      if (report.failure !== null) break
      const { failure, virtualMs, marks } = await new Run(this.#seed).live()
      for (const [mark, count] of Object.entries(report.marks)) marks[mark] = (marks[mark] ?? 0) + count
      report = { failure, virtualMs: report.virtualMs + virtualMs, marks }
    }
    return report
  }

  async #play(): Promise<void> {
    const time = this.#browser.time
    await this.#browser.connect()
    await during(time, this.#client.create('/data'))
    for (let step = 0; step < STEPS; step++) {
      await this.#step()
      await time.advance(this.#random.pick([0, 0, 0, 100, 1000, 6000]))
      const ended = this.#browser.tabs.find((tab) => tab.ended)
      if (ended) throw new Error(`a replica has ended: ${ended.notices}`)
    }
    await this.#browser.reload()
    const client = this.#client
    const paths = (await during(time, client.getChildren('/data'))).children.map((name) => `/data/${name}`)
    const stats = await during(time, Promise.all(paths.map((path) => client.exists(path))))
    const isRight = paths.every((path, at) => stats[at]?.dataLength === this.#acknowledged.get(path))
    if (!isRight || paths.length !== this.#acknowledged.size)
      throw new Error('the tree differs from the acknowledged writes')
    await during(time, Promise.all(paths.map((path) => client.delete(path))))
    this.#browser.quota.files.files.clear()
    await time.advance(15_000)
    await during(time, client.create('/again', new Uint8Array(300_000)))
  }

  get #client(): Client {
    return this.#random.pick(this.#browser.clients)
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
    if (kind === 'reload') return this.#browser.reload()
    const size = random.pick([0, 100, 20_000, 900_000])
    const count = random.int(1, size > 20_000 ? 20 : 200)
    const known = [...this.#acknowledged.keys()]
    const draft = reservingDraft(
      this.#browser.quota.files,
      this.#browser.quota.freeSpace,
      () => this.#browser.tabs[0]?.replica.reserve ?? 0,
    )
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
      this.#browser.count('space-refused')
    }
    const calls =
      kind === 'delete'
        ? known.slice(0, count).map((path) => this.#client.delete(path).then(() => this.#acknowledged.delete(path)))
        : Array.from({ length: count }, (_, at) => write(at).catch(refused))
    await during(this.#browser.time, Promise.all(calls))
  }
}
