import { Lifetime } from '../../../../src/base/lifetime.ts'
import { AWAKE, type Puppet, Puppets } from '../../../browser/puppets.ts'
import type { ServerHost } from '../../servers/hosts.ts'

type Operations = typeof import('./page.ts')
export type Name = keyof Operations
export type Value<N extends Name> = Awaited<ReturnType<Operations[N]>>

/** No fault of this workload may cause these notices, or end a worker. */
const ALARMS = /^(SetAside|Diverged|WentBackwards|BadPeer|EnsembleMismatch|WorkerFailed|StorageFailed|Ended): /

export interface Tab {
  readonly name: string
  readonly puppet: Puppet
  /** Ends when a fault ends the page. */
  readonly life: Lifetime
  isReady: boolean
}

export interface Device {
  readonly name: string
  readonly browser: Puppets
  readonly tabs: Set<Tab>
}

/** Two browsers with two tabs each, a guest in a third browser, and a signaling server. */
export class Pool {
  readonly server: ServerHost
  readonly members: readonly [Device, Device]
  readonly guest: Device
  readonly alarms: string[] = []
  /** The calls that have failed on a healthy page. */
  readonly failures: string[] = []
  readonly trace: string[] = []
  readonly #began = performance.now()
  #link = ''
  #opened = 0

  constructor(origin: string, server: ServerHost) {
    const device = (name: string): Device => ({ name, browser: new Puppets(origin, AWAKE), tabs: new Set() })
    this.server = server
    this.members = [device('A'), device('B')]
    this.guest = device('G')
  }

  get readyTabs(): readonly Tab[] {
    return this.members.flatMap(({ tabs }) => [...tabs].filter(({ isReady }) => isReady))
  }

  log(line: string): void {
    this.trace.push(`${((performance.now() - this.#began) / 1000).toFixed(1).padStart(6)} ${line}`)
  }

  async admitGuest(link: string): Promise<void> {
    this.#link = link
    await this.fill(this.guest)
  }

  /** Starts the browser and opens its tabs, as far as they are missing. */
  async fill(device: Device): Promise<void> {
    if (device.browser.pid === 0) await device.browser.start()
    while (device.tabs.size < (device === this.guest ? 1 : 2)) this.join(device, await device.browser.open())
  }

  /** Makes a loaded page a member or the guest, without waiting for that. */
  join(device: Device, puppet: Puppet): void {
    const tab: Tab = { name: `${device.name}${++this.#opened}`, puppet, life: new Lifetime(), isReady: false }
    device.tabs.add(tab)
    puppet.page.on('console', (message) => {
      if (tab.life.isOver) return
      this.log(`${tab.name} ${message.text()}`)
      if (ALARMS.test(message.text())) this.alarms.push(`${tab.name} ${message.text()}`)
    })
    puppet.page.on('pageerror', (error) => tab.life.isOver || this.alarms.push(`${tab.name} has an uncaught ${error}`))
    const options = { ensemble: 'jobs', secret: 'a secret of 16 bytes or more', signaling: [this.server.url] }
    const joined = device === this.guest ? this.call(tab, 'beGuest', this.#link) : this.call(tab, 'beMember', options)
    void joined.then(() => {
      tab.isReady = true
    })
  }

  /** Marks a tab as ended. The caller ends it. */
  abandon(device: Device, tab: Tab): Puppet {
    device.tabs.delete(tab)
    tab.life.end(new Error('the tab has ended'))
    return tab.puppet
  }

  async kill(device: Device): Promise<void> {
    for (const tab of device.tabs) this.abandon(device, tab)
    await device.browser.kill()
  }

  /** Resolves with null if the call fails. Only the end of its page or its session excuses that. */
  async call<N extends Name>(
    tab: Tab,
    name: N,
    input?: Parameters<Operations[N]>[0],
  ): Promise<{ value: Value<N> } | null> {
    const call = `${name}(${JSON.stringify(input) ?? ''})`
    const program = `import('/test/integration/nemesis/jobs/page.ts').then((page) => page.${call})
      .then((value) => ({ value }), (error) => (error.code ?? error.name) + ': ' + error.message)`
    const answer = await tab.life.within(tab.puppet.page.evaluate(program)).catch(String)
    this.log(`${tab.name} ${call.slice(0, 60)} ${typeof answer === 'string' ? answer : 'has returned'}`)
    if (typeof answer !== 'string') return answer as { value: Value<N> }
    if (!tab.life.isOver && !/^(SessionExpired|ConnectionLoss): /.test(answer))
      this.failures.push(`${tab.name} ${call}: ${answer}`)
    return null
  }

  async end(): Promise<void> {
    for (const device of [...this.members, this.guest]) {
      await this.kill(device)
      await device.browser.end()
    }
    await this.server.end()
  }
}
