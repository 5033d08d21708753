import { setTimeout as sleep } from 'node:timers/promises'
import { Lifetime } from '../../../src/base/lifetime.ts'
import { AWAKE, type Puppet, Puppets } from '../../browser/puppets.ts'
import { Relay } from '../../browser/relay.ts'
import type { ServerHost } from '../servers/hosts.ts'
import type { Call } from './checks.ts'
import { type Failure, install, type Operations } from './workload.ts'

/** No honest fault may cause these notices. */
const ALARMS = /^(SetAside|Diverged|WentBackwards|BadPeer|EnsembleMismatch|WorkerFailed|StorageFailed): /

/** A browser with a profile of its own, behind a network of its own. It has one tab at most. */
export interface Device {
  readonly name: string
  readonly relay: Relay
  browser: Puppets
  tab: Tab | null
}

export interface Tab {
  readonly puppet: Puppet
  /** Ends when the tab is closed or killed. */
  readonly life: Lifetime
  /** Resolves when its keeper is open. Rejects if the tab ends first. */
  readonly opened: Promise<unknown>
}

type Name = keyof Operations
type Result<N extends Name> = Awaited<ReturnType<Operations[N]>>

/** Resolves with undefined if `work` takes longer than this. */
export const within = <T>(ms: number, work: Promise<T>): Promise<T | undefined> =>
  Promise.race([work, sleep(ms, undefined, { ref: false })])

/** Three devices and a signaling server, with the history of all that their pages have done. */
export class Cluster {
  readonly server: ServerHost
  readonly devices: Device[] = []
  readonly calls: Call[] = []
  /** The calls of living pages that have no answer yet. */
  readonly waiting = new Set<Call>()
  /** Uncaught errors, and notices of damage. */
  readonly alarms: string[] = []
  readonly trace: string[] = []
  /** Pages make calls while this is true. */
  works = true
  readonly #origin: string
  readonly #began = performance.now()
  #ids = 0

  /** `origin`: where the test pages are served. */
  constructor(origin: string, server: ServerHost) {
    this.server = server
    this.#origin = origin
  }

  async start(): Promise<void> {
    await this.server.start('--first-start')
    for (const name of ['A', 'B', 'C']) {
      const relay = await Relay.to(Number(new URL(this.server.url).port))
      const device = { name, relay, browser: new Puppets(this.#origin, AWAKE), tab: null }
      this.devices.push(device)
      await (await this.open(device)).opened
    }
  }

  async end(): Promise<void> {
    this.works = false
    for (const device of this.devices) await this.kill(device)
    await Promise.all(this.devices.flatMap(({ browser, relay }) => [browser.end(), relay.close()]))
    await this.server.end()
  }

  log(line: string): void {
    this.trace.push(`${((performance.now() - this.#began) / 1000).toFixed(1).padStart(6)} ${line}`)
  }

  /** Opens the device's tab unless it is open, and starts its browser if that is needed. */
  async open(device: Device): Promise<Tab> {
    if (device.tab !== null) return device.tab
    if (device.browser.pid === 0) await device.browser.start()
    const puppet = await device.browser.open()
    const life = new Lifetime()
    puppet.page.on('console', (message) => {
      this.log(`${device.name} ${message.text()}`)
      if (ALARMS.test(message.text()) && !life.isOver) this.alarms.push(`${device.name} ${message.text()}`)
    })
    puppet.page.on('pageerror', (error) => this.alarms.push(`${device.name} has an uncaught ${error}`))
    const options = { ensemble: 'nemesis', secret: 'a secret of 16 bytes or more', signaling: [device.relay.url] }
    const tab = { puppet, life, opened: life.within(puppet.page.evaluate(install, options)) }
    device.tab = tab
    tab.opened.then(
      () => this.#work(tab),
      (error) => life.isOver || this.alarms.push(`${device.name} did not open: ${error}`),
    )
    return tab
  }

  /** Marks the device's tab as ended, and returns it. The caller ends it. */
  abandon(device: Device): Tab | null {
    const { tab } = device
    device.tab = null
    tab?.life.end(new Error('the tab has ended'))
    return tab
  }

  /** Ends the browser as a power cut does. */
  async kill(device: Device): Promise<void> {
    this.abandon(device)
    await device.browser.kill()
  }

  /** Kills the browser, and deletes all that it has stored. */
  async wipe(device: Device): Promise<void> {
    await this.kill(device)
    await device.browser.end()
    device.browser = new Puppets(this.#origin, AWAKE)
  }

  /** Runs an operation in the tab, and adds it to the history. */
  async call<N extends Name>(
    tab: Tab,
    name: N,
    input?: Parameters<Operations[N]>[0],
  ): Promise<Call & { readonly value?: Result<N> }> {
    const call: Call = { name, input, start: performance.now(), end: Infinity, outcome: 'unknown' }
    this.calls.push(call)
    this.waiting.add(call)
    const inPage = () =>
      tab.puppet.page.evaluate(
        (operation, argument): Promise<{ readonly value?: unknown; readonly failure?: Failure }> =>
          window.operations[operation as Name](argument as never).then(
            (value) => ({ value }),
            ({ code, name: kind, outcome }) => ({ failure: { code: code ?? kind, outcome } }),
          ),
        name,
        input,
      )
    // A tab that ends leaves the outcome unknown.
    const answer = await tab.life.within(tab.opened.then(inPage)).catch(() => null)
    this.waiting.delete(call)
    const failure = answer?.failure
    if (answer !== null && failure === undefined)
      Object.assign(call, { outcome: 'ok', end: performance.now(), value: answer.value })
    else if (failure?.outcome === 'not-applied') call.outcome = 'refused'
    if (failure !== undefined && failure.code !== 'BadVersion') this.log(`${name} ${input} has failed: ${failure.code}`)
    return call as Call & { readonly value?: Result<N> }
  }

  /** Returns each device's state, or undefined for one that does not answer within a second. */
  states(): Promise<(Result<'state'> | undefined)[]> {
    return Promise.all(
      this.devices.map(async ({ tab }) =>
        tab === null ? undefined : (await within(1000, this.call(tab, 'state')))?.value,
      ),
    )
  }

  #work(tab: Tab): void {
    const steps = [
      (id: string) => this.call(tab, 'append', id),
      (id: string) => this.call(tab, 'guarded', id),
      (id: string) => this.call(tab, 'task', id),
      async (id: string) => {
        const { value } = await this.call(tab, 'read')
        if (value !== undefined) await this.call(tab, 'swap', { version: value.version, value: id })
      },
    ]
    for (const step of steps)
      void (async () => {
        while (this.works && !tab.life.isOver) {
          await step(`id${++this.#ids}`)
          await sleep(Math.random() * 1200)
        }
      })()
  }
}
