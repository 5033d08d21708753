import type { Client } from '../../../src/client/client.ts'
import { die } from '../../unit/replica/one-browser.ts'
import { linkAll, Tab } from '../../unit/replica/tabs.ts'
import { during, VirtualTime } from '../../unit/replica/virtual-time.ts'
import { Quota } from './quota.ts'

export interface SpaceReport {
  readonly failure: string | null
  readonly virtualMs: number
  readonly marks: Record<string, number>
}

/** The tabs of one browser, whose logs share a small quota. */
export class FullBrowser {
  readonly time = new VirtualTime()
  readonly quota: Quota
  readonly tabs: readonly Tab[]
  /** One client for each tab. A reload replaces them. */
  clients: readonly Client[] = []
  readonly #marks: Record<string, number> = {}

  /** `treeLimits` has the option `treeBytesMax` of each tab. */
  constructor(tabs: number, quota: number, treeLimits: readonly number[] = []) {
    this.quota = new Quota(this.time, quota)
    const open = (id: number): Tab =>
      new Tab(this.time, id, { browser: 'the browser', treeBytesMax: treeLimits[id - 1] }, this.quota.openLog)
    this.tabs = Array.from({ length: tabs }, (_, at) => open(at + 1))
  }

  count(mark: string): void {
    this.#marks[mark] = (this.#marks[mark] ?? 0) + 1
  }

  async report(played: Promise<void>): Promise<SpaceReport> {
    const failure = await played.then(
      () => null,
      (error) =>
        `${error}; ${this.quota.free} bytes free; ${[...new Set(this.tabs.flatMap(({ notices }) => notices))]}`,
    )
    return { failure, virtualMs: this.time.now(), marks: this.#marks }
  }

  async connect(): Promise<void> {
    await linkAll(this.tabs)
    await this.time.advance(3000)
    this.clients = this.tabs.map((tab) => tab.client())
    await during(this.time, Promise.all(this.clients.map((client) => client.sync('/'))))
  }

  async reload(): Promise<void> {
    this.count('space-reloaded')
    await during(this.time, Promise.all(this.clients.map((client) => client.close())))
    die(...this.tabs)
    await during(this.time, Promise.all(this.tabs.map(({ replica }) => replica.close())))
    for (const tab of this.tabs) tab.reopen()
    await this.connect()
  }
}
