import { setTimeout as sleep } from 'node:timers/promises'
import { RUNS_ALONE } from '../../fixtures/alone.ts'
import { Random } from '../../simulation/random.ts'
import { PooledHost } from '../servers/hosts.ts'
import { check } from './checks.ts'
import { type Cluster, type Device, within } from './cluster.ts'
import { FAULTS, type Fault } from './faults.ts'
import { silenceBusiest } from './silence.ts'
import type { Dump } from './workload.ts'

/** After the faults of an episode, every page writes within this many milliseconds. */
const RECOVERY_MS = 60_000
/** The hosting guide promises 15 s for the ensembles of a silent machine, given idle cores. */
const FAILOVER_MS = RUNS_ALONE ? 15_000 : RECOVERY_MS

export interface Report {
  /** The violations of each promise. */
  readonly violations: Readonly<Record<string, readonly string[]>>
  readonly summary: string
  readonly trace: readonly string[]
}

export async function until(ms: number, holds: () => Promise<boolean>): Promise<boolean> {
  for (const deadline = performance.now() + ms; performance.now() < deadline; await sleep(250))
    if (await holds()) return true
  return false
}

/** One run: episodes of overlapping faults, each followed by a recovery, and then the checks. */
class Run {
  readonly cluster: Cluster
  readonly #random: Random
  readonly #names: readonly string[]
  faults = 0
  /** How long each recovery has taken, in milliseconds. */
  readonly recoveries: number[] = []

  constructor(cluster: Cluster, seed: number, names: readonly string[]) {
    this.cluster = cluster
    this.#random = new Random(seed, 'nemesis')
    this.#names = names
  }

  async episode(): Promise<void> {
    const { cluster } = this
    const random = this.#random
    const busy = new Set<Device | 'server'>()
    const running: Promise<unknown>[] = []
    for (let left = random.int(2, 4), isFirst = true; left > 0; left--, isFirst = false) {
      // All numbers are generated first, so that a seed names the same faults whatever the timing.
      const name = random.pick(this.#names)
      const [hitsLeader, other, chance] = [random.is(0.6), random.pick(cluster.devices), random.real()]
      const ms = random.is(0.3) ? random.int(9000, 15_000) : random.int(300, 7000)
      const gap = random.is(0.4) ? random.int(0, 300) : random.int(300, 3500)
      const fault = FAULTS[name] as Fault
      const states = await cluster.states()
      const device = (hitsLeader && cluster.devices[states.findIndex((state) => state?.leads)]) || other
      const needed = fault.needs === 'all devices' ? cluster.devices : [fault.needs ?? device]
      if (needed.some((one) => busy.has(one))) continue
      if (fault.needsVoteAtServer && !(isFirst && states.every((state) => state?.atServer))) continue
      cluster.log(`FAULT ${name}: ${fault.needs ?? device.name}, ${ms} ms`)
      this.faults += 1
      for (const one of needed) busy.add(one)
      const undone = async (): Promise<void> => {
        for (const one of needed) if (one !== 'server') await cluster.open(one)
        for (const one of needed) busy.delete(one)
      }
      running.push(fault.strike({ cluster, device, ms, chance }).then(undone))
      await sleep(gap)
    }
    await Promise.all(running)
  }

  /** Resolves with whether every page writes in time. */
  async recover(): Promise<boolean> {
    const { cluster } = this
    const began = performance.now()
    const probes = cluster.devices.map(async (device) => cluster.call(await cluster.open(device), 'probe'))
    const calls = await within(RECOVERY_MS, Promise.all(probes))
    this.recoveries.push(performance.now() - began)
    cluster.log(`RECOVERY ${Math.round(performance.now() - began)} ms`)
    return calls?.every(({ outcome }) => outcome === 'ok') === true
  }

  /** Silences the machine that serves the pages, and measures how long they cannot write. */
  async failOver(host: PooledHost): Promise<Report['violations']> {
    const { cluster } = this
    const isAtServer = await until(RECOVERY_MS, async () => (await cluster.states()).every((state) => state?.atServer))
    if (!isAtServer) return { 'the server gets the vote': ['it does not'] }
    const revive = await silenceBusiest(host)
    cluster.log('FAULT silence one machine')
    this.faults += 1
    const writes = await this.recover().finally(revive)
    const ms = Math.round(this.recoveries.at(-1) as number)
    return {
      [`every page writes within ${FAILOVER_MS / 1000} s while its machine is silent`]:
        writes && ms <= FAILOVER_MS ? [] : [`${ms} ms`],
    }
  }

  /** Ends the work, and checks the history against the tree of each page and of a new device. */
  async judge(): Promise<Report['violations']> {
    const { cluster } = this
    const dump = async (device: Device): Promise<Dump | undefined> =>
      (await within(RECOVERY_MS, cluster.call(await cluster.open(device), 'dump')))?.value
    const [first] = cluster.devices as [Device]
    cluster.works = false
    await until(RECOVERY_MS, async () => cluster.waiting.size === 0)
    const waiting = [...cluster.waiting].map((call) => JSON.stringify(call))
    // The quota is the default again, and the workers finish their tasks.
    await cluster.server.kill()
    await cluster.server.start()
    const tasks = cluster.calls.filter(({ name, outcome }) => name === 'task' && outcome === 'ok')
    let last: Dump | undefined
    await until(RECOVERY_MS, async () => {
      const before = last
      last = await dump(first)
      await sleep(1000)
      return (
        before?.effects.length === last?.effects.length &&
        tasks.every(({ input }) => last?.effects.includes(input as string))
      )
    })
    const isAtServer = await until(RECOVERY_MS, async () => (await cluster.states()).every((state) => state?.atServer))
    const dumps = await Promise.all(cluster.devices.map(dump))
    for (const device of cluster.devices) await cluster.wipe(device)
    const fresh = await dump(first)
    const [tree] = dumps
    const differs = (other: Dump | undefined): boolean =>
      tree === undefined || JSON.stringify(other) !== JSON.stringify(tree)
    return {
      ...(tree && check(cluster.calls, tree)),
      'no call of a living page hangs': waiting,
      'all pages have the same tree': dumps.some(differs) ? ['they differ'] : [],
      'the server has the vote in the end': isAtServer ? [] : ['it has not'],
      'a new device gets the same tree from the server alone': differs(fresh) ? ['it does not'] : [],
    }
  }
}

/** Runs the faults of these names for this many seconds, on a cluster that has not started. */
export async function run(cluster: Cluster, seed: number, seconds: number, names: readonly string[]): Promise<Report> {
  const one = new Run(cluster, seed, names)
  const { recoveries } = one
  try {
    await cluster.start()
    let recovered = await one.recover()
    const failover = cluster.server instanceof PooledHost ? await one.failOver(cluster.server) : {}
    for (const end = performance.now() + 1000 * seconds; recovered && performance.now() < end;) {
      await one.episode()
      recovered = await one.recover()
      await sleep(1500)
    }
    const violations = {
      ...failover,
      [`every page writes within ${RECOVERY_MS / 1000} s after the faults`]: recovered ? [] : ['one does not'],
      ...(recovered && (await one.judge())),
      'no page has an uncaught error, or reports damage': cluster.alarms,
    }
    const acknowledged = cluster.calls.filter(({ name, outcome }) => name !== 'state' && outcome === 'ok').length
    const longest = (Math.max(...recoveries) / 1000).toFixed(1)
    const summary = `${one.faults} faults, ${acknowledged} acknowledged calls, the longest recovery ${longest} s`
    return { violations, summary, trace: cluster.trace }
  } finally {
    await cluster.end()
  }
}
