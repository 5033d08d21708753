// Adds, checks and deletes jobs without a pause, while faults strike.
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../../../simulation/random.ts'
import { within } from '../cluster.ts'
import { type Report, until } from '../run.ts'
import type { DeployedSite } from './deployed-site.ts'
import { JOB_FAULTS } from './faults.ts'
import { NODE_FAULTS } from './node-member.ts'
import type { JobName } from './page.ts'
import type { Device, Pool, Tab, Value } from './pool.ts'
import { ServiceWorkerMember } from './service-worker-member.ts'

/** Jobs end within this time after the last fault, and their files are gone after as much again. */
const PATIENCE_MS = 120_000
/** How long a user takes to press Reload. */
const REACTION_MS = 1000
/** The job that meets a deployment. With every slot at work, it takes about 13 s. */
const SLOW_JOB: JobName = { kind: 'file', id: 'file-0', fileMs: 1500 }
const DEPLOY_AFTER_MS = 5000

class JobsRun {
  readonly #pool: Pool
  readonly #seed: number
  readonly #wrong: string[] = []
  readonly #acknowledged: string[] = []
  readonly #unsettled = new Set<string>()
  readonly counts = { faults: 0, jobs: 0, byGuest: 0, reloads: 0 }
  readonly serviceWorker = new ServiceWorkerMember()
  #phase: 'faults' | 'finishing' | 'over' = 'faults'

  constructor(pool: Pool, seed: number) {
    this.#pool = pool
    this.#seed = seed
  }

  async #start(hasNode: boolean): Promise<void> {
    const pool = this.#pool
    await pool.server?.start('--first-start')
    for (const device of pool.devices) {
      if (device !== pool.guest) await pool.fill(device)
      else await pool.admitGuest(device, (await pool.call(pool.readyTabs[0] as Tab, 'invite'))?.value ?? '')
      if (!(await until(PATIENCE_MS, async () => [...device.tabs].every(({ isReady }) => isReady))))
        throw new Error(`${device.name} did not open:\n${pool.trace.join('\n')}`)
    }
    if (!hasNode) return
    pool.admitNode((await pool.call(pool.readyTabs[0] as Tab, 'inviteMember'))?.value ?? '')
    if (!(await until(PATIENCE_MS, async () => pool.node?.isReady === true)))
      throw new Error(`Node did not open:\n${pool.trace.join('\n')}`)
  }

  /** Repeats a step on random pages until one has done it, as the guide advises. */
  async #anywhere<N extends 'add' | 'check' | 'remove' | 'written'>(
    random: Random,
    step: N,
    job?: JobName,
  ): Promise<Value<N> | null> {
    const pool = this.#pool
    for (; this.#phase !== 'over' && pool.failures.length === 0; await sleep(300)) {
      const answer = pool.readyTabs.length > 0 && (await pool.call(random.pick(pool.readyTabs), step, job))
      if (answer) return answer.value
    }
    return null
  }

  async #work(kind: JobName['kind']): Promise<void> {
    const random = new Random(this.#seed, kind)
    for (let round = 1; this.#phase === 'faults' && this.#pool.failures.length === 0; round++) {
      const job = { kind, id: `${kind}-${round}` }
      const blobLosses = (): number => this.#pool.members.reduce((sum, device) => sum + device.blobLosses, 0)
      const before = blobLosses()
      await this.#anywhere(random, 'add', job)
      await this.#finish(random, { ...job, mayLackInputs: blobLosses() > before })
    }
  }

  async #finish(random: Random, job: JobName): Promise<void> {
    const verdict = await this.#anywhere(random, 'check', job)
    if (verdict === null) return
    this.counts.jobs += 1
    this.counts.byGuest += verdict.byGuest
    this.#wrong.push(...verdict.wrong.map((what) => `${job.id}: ${what}`))
    await this.#anywhere(random, 'remove', job)
  }

  /** Deploys the next version while the slow job runs. One user then reloads. */
  async #deploy(site: DeployedSite): Promise<void> {
    const pool = this.#pool
    const random = new Random(this.#seed, 'deployment')
    await sleep(DEPLOY_AFTER_MS)
    pool.log('DEPLOYED')
    site.deploy()
    pool.isDeployed = true
    if (pool.node) pool.node.update = site.nextNode
    // A fault that has closed all tabs opens new ones anyway.
    if (pool.readyTabs.length > 0) random.pick(pool.readyTabs).needsReload = true
    await this.#finish(random, SLOW_JOB)
  }

  /** Creates nodes on random pages until the deployment is complete, and notes the acknowledged ones. */
  async #write(): Promise<void> {
    const pool = this.#pool
    const random = new Random(this.#seed, 'writes')
    for (let count = 0; this.#phase !== 'over' && this.#outdated.length > 0; count++) {
      const name = String(count)
      if (pool.readyTabs.length > 0) void this.#writeOnce(random.pick(pool.readyTabs), name)
      await sleep(200)
    }
  }

  async #writeOnce(tab: Tab, name: string): Promise<void> {
    this.#unsettled.add(name)
    if (await this.#pool.call(tab, 'write', name)) this.#acknowledged.push(name)
    this.#unsettled.delete(name)
  }

  /** The names of the tabs, and of the member in Node, that do not work with the next version yet. */
  get #outdated(): string[] {
    const { tabs, node } = this.#pool
    const names = tabs.filter((tab) => !tab.isNextVersion || !tab.isReady || tab.needsReload).map(({ name }) => name)
    return node?.isUpdated === false ? [...names, 'Node'] : names
  }

  async #checkDeployment(): Promise<Report['violations']> {
    const pool = this.#pool
    await until(PATIENCE_MS, async () => pool.failures.length > 0 || this.#outdated.length === 0)
    await until(PATIENCE_MS, async () => pool.failures.length > 0 || this.#unsettled.size === 0)
    const acknowledged = [...this.#acknowledged]
    const written = (await within(PATIENCE_MS, this.#anywhere(new Random(this.#seed, 'written'), 'written'))) ?? []
    pool.log(`${acknowledged.length} writes were acknowledged`)
    return {
      'every member and the guest end up working with the next version': this.#outdated,
      'every write settles': [...this.#unsettled],
      'some writes are acknowledged': acknowledged.length > 0 ? [] : ['none was'],
      'no acknowledged write is lost': acknowledged.filter((name) => !written.includes(name)),
    }
  }

  /** Reloads the tabs of a device that need it, as their user would, for as long as `goesOn`. */
  async #reloadWhile(device: Device, goesOn: () => boolean): Promise<void> {
    const pool = this.#pool
    while (goesOn()) {
      const waiting = [...device.tabs].filter(({ needsReload }) => needsReload)
      await sleep(waiting.length > 0 ? REACTION_MS : 100)
      for (const tab of waiting) {
        if (this.#phase === 'over') return
        pool.log(`RELOAD ${tab.name}`)
        this.counts.reloads += 1
        await JOB_FAULTS['reload a tab']?.({ pool, device, tab, ms: 0 })
      }
    }
  }

  /** Each device has its own sequence of faults, so they overlap. Only the guest's has the server. */
  async #strike(device: Device, names: readonly string[], end: number): Promise<void> {
    const pool = this.#pool
    const random = new Random(this.#seed, device.name)
    const own = names.filter((name) => !(name in NODE_FAULTS) && (name !== 'kill the server' || device === pool.guest))
    while (own.length > 0 && pool.failures.length === 0) {
      const next = Math.min(performance.now() + random.int(3000, 13_000), end)
      await this.#reloadWhile(device, () => performance.now() < next)
      if (performance.now() >= end) return
      await this.#strikeOnce(device, random.pick(own), random, [1000, 3000, 7000, 13_000])
    }
  }

  async #strikeNode(names: readonly string[], end: number): Promise<void> {
    const pool = this.#pool
    const random = new Random(this.#seed, 'Node')
    const own = Object.entries(NODE_FAULTS).filter(([name]) => names.includes(name))
    while (pool.node !== null && own.length > 0 && pool.failures.length === 0) {
      await sleep(Math.min(random.int(8000, 18_000), Math.max(0, end - performance.now()) + 10))
      if (performance.now() >= end) return
      const [name, signal] = random.pick(own)
      const ms = random.pick([1000, 3000, 7000, 13_000])
      pool.log(`FAULT ${name}: ${ms} ms`)
      this.counts.faults += 1
      await pool.node.strike(signal, ms)
    }
  }

  /**
   * A single browser gets every fault at least once. All pages must write in between, because a
   * restart of the browser would hide that they have not recovered from the fault before.
   */
  async #strikeInTurn(device: Device, names: readonly string[], end: number): Promise<void> {
    const pool = this.#pool
    const random = new Random(this.#seed, device.name)
    const writes = async (tab: Tab): Promise<boolean> =>
      tab.isReady && Boolean(await within(PATIENCE_MS, pool.call(tab, 'probe')))
    for (let turn = 0; ; turn++) {
      for (const tab of device.tabs) {
        if (!(await until(PATIENCE_MS, async () => pool.failures.length > 0 || tab.life.isOver || writes(tab))))
          pool.failures.push(`${tab.name} does not recover`)
        // This replaces a page that has crashed with the network process. The loop visits it too.
        await pool.fill(device)
      }
      if (pool.failures.length > 0 || (turn >= names.length && performance.now() >= end)) return
      await sleep(random.int(500, 3000))
      await this.#strikeOnce(device, names[turn] ?? random.pick(names), random, [1000])
    }
  }

  async #strikeOnce(device: Device, name: string, random: Random, durations: readonly number[]): Promise<void> {
    const pool = this.#pool
    const tab = random.pick([...device.tabs])
    const ms = random.pick(durations)
    pool.log(`FAULT ${name}: ${tab.name}, ${ms} ms`)
    this.counts.faults += 1
    await JOB_FAULTS[name]?.({ pool, device, tab, ms })
    await pool.fill(device)
  }

  async #askAll(question: 'leftovers' | 'reasons'): Promise<string[]> {
    const pool = this.#pool
    const tabs = pool.members.flatMap(({ tabs }) => [...tabs])
    const answers = await Promise.all(
      tabs.map(async (tab) => (tab.isReady ? within(10_000, pool.call(tab, question)) : null)),
    )
    return answers.flatMap((answer) => answer?.value ?? ['a page does not answer'])
  }

  async play(seconds: number, names: readonly string[], site: DeployedSite | null): Promise<Report['violations']> {
    const pool = this.#pool
    // Node attracts the copies of files, so even seeds test the browsers without it.
    await this.#start(pool.server !== null && this.#seed % 2 === 1)
    // Faults can delay `added` until they are over, and the deployment must happen among them.
    if (site) await this.#anywhere(new Random(this.#seed, 'slow job'), 'add', SLOW_JOB)
    const deploying = site && this.#deploy(site)
    const working = Promise.all([this.#work('file'), this.#work('short'), deploying])
    const users = site ? [this.#write()] : []
    if (pool.hasServiceWorker) users.push(this.serviceWorker.play(pool, this.#seed, () => this.#phase === 'faults'))
    const end = performance.now() + 1000 * seconds
    try {
      await Promise.all([
        this.#strikeNode(names, end),
        ...pool.devices.map((device) =>
          pool.devices.length === 1 ? this.#strikeInTurn(device, names, end) : this.#strike(device, names, end),
        ),
      ])
      this.#phase = 'finishing'
      users.push(...pool.devices.map((device) => this.#reloadWhile(device, () => this.#phase !== 'over')))
      const open = (await within(PATIENCE_MS, working)) ? [] : [...(await this.#askAll('reasons')), 'a call waits']
      const ofDeployment = site && (await this.#checkDeployment())
      let left: string[] = []
      if (open.length === 0 && pool.failures.length === 0)
        await until(PATIENCE_MS, async () => {
          await sleep(2000)
          left = [...(await this.#askAll('leftovers')), ...(pool.node?.storedFiles ?? [])]
          return left.length === 0
        })
      for (const line of [...open, ...left]) pool.log(line)
      return {
        'the jobs end after the last fault': open,
        'each item has the right result, and has completed once': this.#wrong,
        'no call fails on a healthy page': [...pool.failures],
        'no page has an uncaught error, reports damage or loses its worker': [...pool.alarms],
        'nothing is left of deleted jobs': left,
        ...(pool.hasServiceWorker && {
          'the service worker runs tasks, and is stopped': this.serviceWorker.stops > 0 ? [] : ['it was not'],
        }),
        ...ofDeployment,
      }
    } finally {
      this.#phase = 'over'
      await Promise.all(users)
    }
  }
}

/** Runs jobs under the faults of these names for this many seconds. `site` is deployed meanwhile. */
export async function runJobs(
  pool: Pool,
  seed: number,
  seconds: number,
  names: readonly string[],
  site: DeployedSite | null,
): Promise<Report> {
  const run = new JobsRun(pool, seed)
  try {
    const violations = await run.play(seconds, names, site)
    const { faults, jobs, byGuest, reloads } = run.counts
    const { runs, stops } = run.serviceWorker
    const elsewhere = pool.hasServiceWorker
      ? `${runs} runs in the service worker, ${stops} stops of it`
      : `${byGuest} items by the guest, ${pool.node?.runs ?? 0} runs in Node`
    return {
      violations,
      summary: `${faults} faults, ${jobs} jobs, ${elsewhere}${site ? `, ${reloads} reloads for the update` : ''}`,
      trace: pool.trace,
    }
  } finally {
    await pool.end()
  }
}
