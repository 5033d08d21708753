import { Lifetime } from '../../../../src/base/lifetime.ts'
import type { Engine } from '../../engines/engines.ts'
import type { ServerHost } from '../../servers/hosts.ts'
import { chromiumBrowser, engineBrowser, type JobBrowser, type JobPage } from './browsers.ts'
import { NodeMember } from './node-member.ts'

type Operations = typeof import('./page.ts')
export type Name = keyof Operations
export type Value<N extends Name> = Awaited<ReturnType<Operations[N]>>

/** No fault of this workload may cause these notices, or end a worker. */
const ALARMS =
  /^\w+ (SetAside|Diverged|WentBackwards|BadPeer|EnsembleMismatch|WorkerFailed|StorageFailed|Ended|Uncaught): /

/**
 * WebKit sometimes aborts a page's process when the network process dies. A crash that a call notices
 * within this many milliseconds of that fault only ends the tab. Any other crash fails the run.
 */
const CRASH_FOLLOWS_WITHIN = 10_000

export interface Tab {
  readonly name: string
  readonly device: Device
  readonly page: JobPage
  /** Ends when a fault ends the page. */
  readonly life: Lifetime
  isReady: boolean
  isNextVersion: boolean
  /** True if the page's user has been told that its version differs from the ensemble's. */
  needsReload: boolean
}

export interface Device {
  readonly name: string
  readonly browser: JobBrowser
  /** How often all Blobs of its pages have died. */
  blobLosses: number
  /** When its network process was last killed, by `performance.now()`. */
  networkKilledAt?: number
  readonly tabs: Set<Tab>
}

/**
 * Two Chromiums with two tabs each, a guest in a third one, a member in Node, and a signaling server.
 * Or only two tabs of another engine, so that no other device can make up for what its storage loses.
 * Or two tabs of one Chromium and its service worker.
 */
export class Pool {
  readonly server: ServerHost | null
  readonly members: readonly Device[]
  readonly guest: Device | null
  /** Null until `admitNode`. */
  node: NodeMember | null = null
  readonly hasServiceWorker: boolean
  readonly devices: readonly Device[]
  readonly alarms: string[] = []
  /** The calls that have failed on a healthy page. */
  readonly failures: string[] = []
  readonly trace: string[] = []
  /** Is called with each new line of `trace`. */
  ontrace: (line: string) => void = () => undefined
  /** True once the site serves the next version. */
  isDeployed = false
  readonly #began = performance.now()
  #link = ''
  #opened = 0

  constructor(
    origin: string,
    setting: { readonly server: ServerHost } | { readonly engine: Engine } | { readonly hasServiceWorker: true },
  ) {
    const device = (name: string): Device => {
      const onlog = (line: string): void => this.heard(line)
      const browser =
        'engine' in setting ? engineBrowser(setting.engine, origin, onlog) : chromiumBrowser(origin, onlog)
      return { name, browser, blobLosses: 0, tabs: new Set() }
    }
    this.server = 'server' in setting ? setting.server : null
    this.hasServiceWorker = 'hasServiceWorker' in setting
    this.members = (this.server ? ['A', 'B'] : ['A']).map(device)
    this.guest = this.server && device('G')
    this.devices = this.guest ? [...this.members, this.guest] : this.members
  }

  /** Handles a line of a console. Those of page.ts begin with the name of their tab. */
  heard(line: string): void {
    this.log(line)
    const tab = this.tabs.find(({ name }) => line.startsWith(`${name} `))
    const text = line.slice(line.indexOf(' ') + 1)
    if (tab !== undefined && this.#noteOtherVersion(tab, text)) return
    if (ALARMS.test(line) && (/^(Node|ServiceWorker) /.test(line) || tab !== undefined)) this.alarms.push(line)
    else if (tab !== undefined && text.startsWith('UpdateNeeded: ')) this.alarms.push(line)
  }

  /**
   * Returns true if the deployment explains this error or notice, and then has the tab reloaded. An
   * older page ends, and a newer guest is refused until the serving pages are newer too.
   */
  #noteOtherVersion(tab: Tab, text: string): boolean {
    const isExplained = tab.isNextVersion
      ? tab.device === this.guest && text.startsWith('Incompatible: ')
      : this.isDeployed && text.startsWith('UpdateNeeded: ')
    if (isExplained) tab.needsReload = true
    return isExplained
  }

  get tabs(): readonly Tab[] {
    return this.devices.flatMap(({ tabs }) => [...tabs])
  }

  get readyTabs(): readonly Tab[] {
    return this.members.flatMap(({ tabs }) => [...tabs].filter(({ isReady }) => isReady))
  }

  log(line: string): void {
    this.trace.push(`${((performance.now() - this.#began) / 1000).toFixed(1).padStart(6)} ${line}`)
    this.ontrace(this.trace.at(-1) as string)
  }

  async admitGuest(guest: Device, link: string): Promise<void> {
    this.#link = link
    await this.fill(guest)
  }

  admitNode(link: string): void {
    this.node = new NodeMember((line) => this.heard(line))
    this.node.start(link)
  }

  /** Starts the browser and opens its tabs, as far as they are missing. */
  async fill(device: Device): Promise<void> {
    while (device.tabs.size < (device === this.guest ? 1 : 2)) this.join(device, await device.browser.open())
  }

  /** Makes a loaded page a member or the guest, without waiting for that. */
  join(device: Device, page: JobPage): void {
    const tab: Tab = {
      name: `${device.name}${++this.#opened}`,
      device,
      page,
      life: new Lifetime(),
      isReady: false,
      isNextVersion: false,
      needsReload: false,
    }
    device.tabs.add(tab)
    page.onerror = (error) => this.heard(`${tab.name} Uncaught: ${error}`)
    const { name } = tab
    void this.call(tab, 'isNextVersion').then(async (answer) => {
      tab.isNextVersion = answer?.value === true
      if (device === this.guest) await this.call(tab, 'beGuest', { name, link: this.#link })
      else
        await this.call(tab, 'beMember', {
          name,
          server: this.server?.url,
          isFaulty: !this.server && !this.hasServiceWorker,
        })
      tab.isReady = !tab.needsReload
    })
  }

  /** Marks a tab as ended. The caller ends it. */
  abandon(device: Device, tab: Tab): JobPage {
    device.tabs.delete(tab)
    tab.life.end(new Error('the tab has ended'))
    return tab.page
  }

  async kill(device: Device): Promise<void> {
    for (const tab of device.tabs) this.abandon(device, tab)
    await device.browser.kill()
  }

  /**
   * Resolves with null if the call fails. Only the end of its page or its session excuses that, a
   * deployment, or the death of Blobs that the application itself holds: inputs to add, and
   * results to read.
   */
  async call<N extends Name>(
    tab: Tab,
    name: N,
    input?: Parameters<Operations[N]>[0],
  ): Promise<{ value: Value<N> } | null> {
    const call = `${name}(${JSON.stringify(input) ?? ''})`
    // The page keeps the promise, because Chromium's inspector holds it only weakly while it waits.
    const program = `(window.calls ??= [])[calls.length] =
      import('/test/integration/nemesis/jobs/page.ts').then((page) => page.${call})
        .then((value) => ({ value }), (error) => (error.code ?? error.name) + ': ' + error.message)`
    const { blobLosses } = tab.device
    const answer = await tab.life.within(tab.page.run(program)).catch(String)
    this.log(`${tab.name} ${call.slice(0, 60)} ${typeof answer === 'string' ? answer : 'has returned'}`)
    if (typeof answer !== 'string') return answer as { value: Value<N> }
    // A repeated `map` reads its files to compare them, and is refused if it cannot.
    const isUnreadable = /^((BadArguments|NodeExists): .* cannot be read|Unreadable: )/.test(answer)
    if (tab.device.blobLosses > blobLosses && isUnreadable) return null
    if (this.#noteOtherVersion(tab, answer)) return null
    const isAfterKill = performance.now() - (tab.device.networkKilledAt ?? -Infinity) < CRASH_FOLLOWS_WITHIN
    if (!tab.life.isOver && isAfterKill && answer.includes('process has crashed'))
      await this.abandon(tab.device, tab).close()
    if (!tab.life.isOver && !/^(SessionExpired|ConnectionLoss): /.test(answer))
      this.failures.push(`${tab.name} ${call}: ${answer}`)
    return null
  }

  async end(): Promise<void> {
    for (const device of this.devices) {
      await this.kill(device)
      await device.browser.end()
    }
    await this.node?.end()
    await this.server?.end()
  }
}
