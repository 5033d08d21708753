// Tabs of a phone are stopped and woken at any step, and visible ones take over their logs. So an
// identity often has two live owners. A former owner may learn of the theft late, and running
// workers may miss probes, because safety must depend on neither.
//
// - O1: after a sync, a page has everything that any page had applied when it asked.
// - O2: an owner that was evicted in its sleep sends nothing new when it wakes.
// - O3: only a worker that has offered a log is evicted from it.
// - O4: a visible tab writes although all other tabs of its browser stay stopped.
// - O5: once all tabs run again, all are served.
//
// The general rules hold too, so no acknowledged write is lost.
//
// There are two to four tabs, which are also shown, reloaded and partitioned, and one or three
// voters. Some runs have a tab that makes no offer, one or two more devices, or the vote at a
// signaling server. Former owners learn of a theft up to 5 s late. O2 excepts a batch that was
// queued before the sleep, and O4 a stopped tab that was opening a log or makes no offer.
//
// The locks, the eviction, the adoption and the replicas are the product's code, over a model of
// Web Locks. The choice of a log, the probes and the mark are modelled, so
// test/unit/storage/takeover.isolated.slow.test.ts and the ordinary day cover those.
import type { SessionId } from '../../../src/base/ids.ts'
import type { Random } from '../random.ts'
import { RandomFaults } from '../random-faults.ts'
import { Violation } from '../violation.ts'
import type { WitnessReport } from '../witness/scene.ts'
import { isServed } from '../witness/states.ts'
import { pairOf, Scene, type Tab } from './scene.ts'

/** Within this many milliseconds a tab is served that needs no stopped one. */
const SERVED_WITHIN = 90_000

export class OwnerRun {
  readonly #scene: Scene
  readonly #faults: RandomFaults
  /** The tabs of the first device. */
  readonly #phone: readonly Tab[]
  #isCalm = false
  /** No tab asks for anything before this time, so that a lull begins. */
  #idleUntil = 0
  #requests = 0n

  constructor(seed: number, only: readonly string[] | null) {
    const scene = new Scene(seed, seed % 5 === 0 ? 'vote at a server' : 'numbers')
    const shape = scene.world.random('shape')
    const hasTabWithoutOffer = shape.is(0.2)
    this.#scene = scene
    this.#faults = new RandomFaults(scene.world, only && new Set(only), () => this.#isCalm)
    this.#phone = Array.from({ length: shape.pick([2, 2, 3, 3, 4]) }, (_, n) =>
      scene.addTab('phone', hasTabWithoutOffer && n === 1),
    )
    for (const browser of ['laptop', 'desktop'].slice(0, shape.pick([0, 0, 0, 1, 2]))) scene.addTab(browser, false)
  }

  async live(): Promise<WitnessReport> {
    const scene = this.#scene
    const { world, marks, lines: log } = scene
    let failure: string | null = null
    try {
      for (const tab of scene.tabs) {
        scene.open(tab)
        await scene.until(world.random('shape').int(20, 500))
      }
      this.#work()
      await scene.until(world.random('shape').pick([0, 1500]))
      if (world.random('idle').is(0.4)) {
        const ms = world.random('idle').int(3000, 7000)
        this.#idleUntil = world.now + ms + world.random('idle').int(0, 3000)
        await scene.until(ms)
      }
      this.#causeFaults()
      await scene.until(world.random('shape').int(4000, 9000))
      await this.#demandProgress(world.random('ending'))
    } catch (error) {
      failure = error instanceof Violation ? error.message : String((error as Error)?.stack ?? error)
    }
    for (const end of world.atEnd) end()
    const { seed, now: virtualMs, events } = world
    return { seed, failure, virtualMs, events, committed: scene.committed, marks, log, faults: this.#faults.happened }
  }

  /** In half of the runs only visible tabs write, so that no write tells a former owner. */
  #work(): void {
    const { world, tabs } = this.#scene
    const random = world.random('work')
    const allWrite = random.is(0.5)
    const ask = (): void => {
      if (world.now < this.#idleUntil) return world.after(this.#idleUntil - world.now, null, ask)
      const tab = random.pick(tabs)
      const writes = random.is(0.4) && (allWrite || (this.#phone.includes(tab) && !tab.isHidden))
      const request = writes ? ++this.#requests : BigInt(-this.#scene.nextSync())
      // A request of a stopped tab is the first thing that its worker reads when it wakes.
      const node = tab.worker?.node
      if (node) world.after(0, node, () => node.replica?.endSession(request as SessionId))
      world.after(1 + random.exp(100), null, ask)
    }
    ask()
  }

  #causeFaults(): void {
    const scene = this.#scene
    const { world, tabs } = scene
    const rates = world.random('rates')
    const fault = (name: string, rate: number, act: (random: Random) => void): void =>
      this.#faults.every(name, name === 'switch' || rates.is(0.5) ? rate : 0, act)
    const later = (ms: number, act: () => void): void => world.after(ms, null, () => this.#isCalm || act())
    const missRate = rates.pick([0, 0, 0.7])
    scene.isAnswerMissed = () => !this.#isCalm && world.random('probes').is(missRate)
    if (world.now < this.#idleUntil) this.#pause(rates.pick(tabs), rates)
    else this.#show(rates.pick(this.#phone), rates)
    fault('switch', 0.4, (random) => this.#show(random.pick(this.#phone), random))
    fault('wake', 0.4, (random) => scene.wake(random.pick(tabs)))
    fault('split', 0.2, (random) => scene.hide(random.pick(this.#phone), false))
    fault('pause', 0.2, (random) => this.#pause(random.pick(tabs), random))
    fault('ambush', 0.5, (random) => {
      const [victim, kind] = [random.pick(this.#phone), random.pick(['lock', 'write'])]
      let steps = random.int(1, 20)
      scene.stepTaken = (tab, step) => {
        if (tab === victim && step === kind && --steps === 0) later(0, () => this.#pause(tab, random))
      }
    })
    fault('reload', 0.2, (random) => {
      const tab = random.pick(tabs)
      scene.say(`reload ${tab.name}`)
      if (!tab.isStopped && random.is(0.7)) tab.worker?.node?.replica?.leave()
      later(20, () => {
        scene.close(tab)
        later(random.int(50, 2000), () => scene.open(tab))
      })
    })
    fault('apart', 0.4, (random) => {
      const pair = pairOf(random.pick(tabs), random.pick(tabs))
      scene.say(`${pair} are apart`)
      scene.apart.add(pair)
      later(random.int(500, 6000), () => scene.apart.delete(pair))
    })
    fault('isolate', 0.3, (random) => {
      const tab = random.pick(this.#phone)
      scene.say(`${tab.name} is isolated`)
      scene.isolated.add(tab)
      later(random.int(2000, 6000), () => scene.isolated.delete(tab))
    })
  }

  #pause(tab: Tab, random: Random): void {
    this.#scene.stop(tab)
    this.#scene.world.after(random.int(100, 4000), null, () => this.#isCalm || this.#scene.wake(tab))
  }

  /** Brings a tab to the front. The others are stopped soon, unless they play music. */
  #show(shown: Tab, random: Random): void {
    const scene = this.#scene
    scene.say(`show ${shown.name}`)
    scene.wake(shown)
    for (const tab of this.#phone) {
      scene.hide(tab, tab !== shown)
      const stop = (): unknown => this.#isCalm || !tab.isHidden || scene.stop(tab)
      if (random.is(0.7)) scene.world.after(random.pick([0, 100, 2000]), null, stop)
    }
  }

  /** O4 from whatever state the faults have left, and then O5. */
  async #demandProgress(random: Random): Promise<void> {
    const scene = this.#scene
    this.#isCalm = true
    scene.apart.clear()
    scene.isolated.clear()
    const visible = random.pick(this.#phone.filter(({ offersNoLog }) => !offersNoLog))
    scene.say(`only ${visible.name} is visible`)
    for (const tab of scene.tabs) {
      const isHidden = tab !== visible && this.#phone.includes(tab)
      scene.hide(tab, isHidden)
      if (isHidden) scene.stop(tab)
      else scene.wake(tab)
      if (!isHidden) scene.open(tab)
    }
    // The lock requests that the stopped tabs have sent are still on their way.
    await scene.until(400)
    for (const tab of this.#phone) {
      if (tab === visible || (tab.worker?.node && !scene.makesOthersWait(tab))) continue
      scene.count('closed-by-the-user')
      scene.close(tab)
    }
    await this.#demandServed('O4', [visible])
    for (const tab of scene.tabs) {
      scene.wake(tab)
      scene.open(tab)
    }
    await this.#demandServed('O5', scene.tabs)
  }

  async #demandServed(rule: string, tabs: readonly Tab[]): Promise<void> {
    const scene = this.#scene
    const zxidOf = ({ worker }: Tab): number =>
      worker?.node && isServed(worker.node) ? (worker.node.replica?.peer.delivered ?? 0) : 0
    const before = Math.max(...scene.tabs.map(({ worker }) => worker?.node?.replica?.peer.delivered ?? 0))
    if (await scene.until(SERVED_WITHIN, () => tabs.every((tab) => zxidOf(tab) > before))) return
    throw new Violation(rule, `${tabs.filter((tab) => zxidOf(tab) <= before).map(({ name }) => name)} not served`)
  }
}
