// Adds, checks and deletes jobs without a pause, while faults strike.
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../../../simulation/random.ts'
import { within } from '../cluster.ts'
import { type Report, until } from '../run.ts'
import { JOB_FAULTS } from './faults.ts'
import { NODE_FAULTS } from './node-member.ts'
import type { JobName } from './page.ts'
import type { Device, Pool, Tab, Value } from './pool.ts'

/** Jobs end within this time after the last fault, and their files are gone after as much again. */
const PATIENCE_MS = 120_000

class JobsRun {
  readonly #pool: Pool
  readonly #seed: number
  readonly #wrong: string[] = []
  readonly counts = { faults: 0, jobs: 0, byGuest: 0 }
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
  async #anywhere<N extends 'add' | 'check' | 'remove'>(
    random: Random,
    step: N,
    job: JobName,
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
    for (let round = 1; this.#phase === 'faults'; round++) {
      const job = { kind, id: `${kind}-${round}` }
      const blobLosses = (): number => this.#pool.members.reduce((sum, device) => sum + device.blobLosses, 0)
      const before = blobLosses()
      await this.#anywhere(random, 'add', job)
      const verdict = await this.#anywhere(random, 'check', { ...job, mayLackInputs: blobLosses() > before })
      if (verdict === null) return
      this.counts.jobs += 1
      this.counts.byGuest += verdict.byGuest
      this.#wrong.push(...verdict.wrong.map((what) => `${job.id}: ${what}`))
      await this.#anywhere(random, 'remove', job)
    }
  }

  /** Each device has its own sequence of faults, so they overlap. Only the guest's has the server. */
  async #strike(device: Device, names: readonly string[], end: number): Promise<void> {
    const pool = this.#pool
    const random = new Random(this.#seed, device.name)
    const own = names.filter((name) => !(name in NODE_FAULTS) && (name !== 'kill the server' || device === pool.guest))
    while (own.length > 0 && pool.failures.length === 0) {
      await sleep(Math.min(random.int(3000, 13_000), Math.max(0, end - performance.now()) + 10))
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

  async play(seconds: number, names: readonly string[]): Promise<Report['violations']> {
    const pool = this.#pool
    // Node attracts the copies of files, so even seeds test the browsers without it.
    await this.#start(pool.server !== null && this.#seed % 2 === 1)
    const working = Promise.all([this.#work('file'), this.#work('short')])
    const end = performance.now() + 1000 * seconds
    try {
      await Promise.all([
        this.#strikeNode(names, end),
        ...pool.devices.map((device) =>
          pool.devices.length === 1 ? this.#strikeInTurn(device, names, end) : this.#strike(device, names, end),
        ),
      ])
      this.#phase = 'finishing'
      const open = (await within(PATIENCE_MS, working)) ? [] : [...(await this.#askAll('reasons')), 'a call waits']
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
      }
    } finally {
      this.#phase = 'over'
    }
  }
}

/** Runs jobs under the faults of these names for this many seconds. */
export async function runJobs(pool: Pool, seed: number, seconds: number, names: readonly string[]): Promise<Report> {
  const run = new JobsRun(pool, seed)
  try {
    const violations = await run.play(seconds, names)
    const { faults, jobs, byGuest } = run.counts
    return {
      violations,
      summary: `${faults} faults, ${jobs} jobs, ${byGuest} items by the guest, ${pool.node?.runs ?? 0} runs in Node`,
      trace: pool.trace,
    }
  } finally {
    await pool.end()
  }
}
