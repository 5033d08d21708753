import { TaskQueue } from '../../../src/tasks/queue/task-queue.ts'
import type { TaskContext, TaskType } from '../../../src/tasks/task-types.ts'
import { fromValue } from '../../../src/tasks/values/value.ts'
import type { Scene } from '../fault-injector.ts'
import type { Random } from '../random.ts'
import { Violation } from '../violation.ts'
import { type Audit, QUEUE } from './audit.ts'
import { openPage, type SimulatedPage } from './simulated-page.ts'

interface OwnJobs {
  readonly quick: TaskType<number, number>
}

interface Start {
  readonly id: string
  /** Its place among all events of this life. */
  readonly at: number
  /** The queue was paused or limited: the call that did it had resolved, and none had ended it. */
  readonly isHeld: boolean
}

/**
 * Pages that add tasks which they may run themselves, while another page pauses and limits the
 * queue. They freeze, crash and lose their connections. No handler may start by itself in a queue
 * that is held, no task may be lost, and each result is that of the run that has completed the
 * task.
 */
export class OwnPages {
  readonly #scene: Scene
  readonly #random: Random
  readonly #broken: (error: unknown) => void
  readonly #starts: Start[] = []
  /** The tasks whose `add` has resolved, with what `result()` has given, if it has. */
  readonly #added = new Map<string, number | null>()
  /**
   * Those of them that `stop` has waited for. A page that was frozen may hear only later that it
   * has added a task.
   */
  #awaited: readonly string[] = []
  #runs = 0
  #isHeld = false
  #isCalm = false
  #holding: Promise<void> = Promise.resolve()

  constructor(scene: Scene, broken: (error: unknown) => void) {
    this.#scene = scene
    this.#random = scene.world.random('own')
    this.#broken = broken
  }

  start(): void {
    this.#holding = this.#hold()
    this.#holding.catch(this.#broken)
    for (let i = 0; i < 2; i++) this.#live()
  }

  #open(timeout: number): SimulatedPage {
    return openPage(this.#scene, this.#random, timeout)
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#scene.world.after(1 + ms, null, resolve))
  }

  async #hold(): Promise<void> {
    const queue = new TaskQueue<OwnJobs>(this.#open(600_000), QUEUE)
    while (!this.#isCalm) {
      await this.#pause(this.#random.exp(1500))
      await (this.#random.is(0.5) ? queue.pause() : queue.configure({ concurrency: this.#random.int(1, 3) }))
      this.#isHeld = true
      await this.#pause(this.#random.exp(300))
      this.#isHeld = false
      await queue.configure({ paused: undefined, concurrency: undefined })
    }
  }

  /** A page until it crashes or its session is over. Then another one follows. */
  #live(): void {
    if (this.#isCalm) return
    const page = this.#open(this.#random.pick(this.#scene.timeouts))
    let isOver = false
    const end = (): void => {
      if (!isOver) this.#scene.world.after(this.#random.int(10, 500), null, () => this.#live())
      isOver = true
    }
    const cause = (): void => {
      if (isOver || this.#isCalm) return page.thaw()
      const draw = this.#random.real()
      if (draw < 0.4) {
        page.freeze()
        this.#scene.world.after(this.#random.exp(2500), null, () => page.thaw())
      } else if (draw < 0.7) {
        page.crash()
        return end()
      } else page.drop()
      this.#scene.world.after(this.#random.exp(1500), null, cause)
    }
    this.#scene.world.after(this.#random.exp(1500), null, cause)
    this.#add(page, () => isOver).then(end, (error: unknown) => {
      this.#broken(error)
      end()
    })
  }

  async #add(page: SimulatedPage, isOver: () => boolean): Promise<void> {
    const queue = new TaskQueue<OwnJobs>(page, QUEUE)
    const worker = await queue.worker({ quick: this.#handler(page) }, { slots: this.#random.int(1, 3) })
    let hasEnded = false
    const ended = (): void => {
      hasEnded = true
    }
    worker.ended.then(ended, ended)
    while (!isOver() && !hasEnded && !this.#isCalm) {
      const adding = queue.add('quick', 0, { retry: { max: 3, backoff: 50 }, maxCrashes: 1000 }).then((task) => {
        this.#added.set(task.id, null)
        // The wait ends with the page.
        task.result().then(
          (run) => this.#added.set(task.id, run),
          () => undefined,
        )
      })
      if (this.#random.is(0.6)) await adding
      else adding.catch(this.#broken)
      // Between two bursts, a replica with a short log can catch up: see `entriesMin` in run.ts.
      await this.#pause(this.#random.exp(this.#random.is(0.1) ? 3000 : 25))
    }
  }

  /** It declares no second parameter, so the page may run it without a lease. */
  #handler(page: SimulatedPage): (...args: readonly [number, TaskContext]) => number | Promise<number> {
    return (...[, { id }]) => {
      this.#starts.push({ id, at: this.#scene.recordedLog.stamp().at, isHeld: this.#isHeld })
      const run = ++this.#runs
      const draw = this.#random.real()
      if (draw < 0.04) throw new Error('bad draw')
      if (draw > 0.08) return run
      return new Promise((resolve) => page.clock.after(this.#random.exp(100), () => resolve(run)))
    }
  }

  /** The faults end. Resolves when all tasks have ended. */
  async stop(): Promise<void> {
    this.#isCalm = true
    await this.#holding
    const page = this.#open(600_000)
    const queue = new TaskQueue<OwnJobs>(page, QUEUE)
    await queue.worker({ quick: this.#handler(page) }, { slots: 4 })
    this.#awaited = [...this.#added.keys()]
    await Promise.allSettled(this.#awaited.map((id) => queue.handle('quick', id).result()))
  }

  /** Checks all, and gives how many tasks were done without a lease. */
  check({ records, removed, firstLeases }: Audit): number {
    for (const { id, at, isHeld } of this.#starts) {
      if (isHeld && (firstLeases.get(id) ?? Number.POSITIVE_INFINITY) > at) {
        throw new Violation('T18', `${id} started by itself while the queue was paused or limited`)
      }
    }
    let own = 0
    for (const id of this.#awaited) {
      const run = this.#added.get(id) ?? null
      const record = records.get(id) ?? removed.get(id)
      if (record?.state !== 'done' && record?.state !== 'failed') {
        throw new Violation('T8', `${id} was added by its own page, and is ${record?.state ?? 'missing'}`)
      }
      if (record.state === 'done' && !firstLeases.has(id)) own++
      const completed = record.state === 'done' ? fromValue(record.value) : null
      if (run !== null && run !== completed) {
        throw new Violation('T8', `${id} gave the result of run ${run}, and run ${completed} completed it`)
      }
    }
    return own
  }
}
