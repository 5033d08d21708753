import type { DoneBy } from '../src/index.ts'
import type { Canvas } from './canvas.ts'
import { byId, setText, wait } from './dom.ts'
import type { Gossip } from './gossip.ts'
import { TILES } from './mandelbrot.ts'
import { hexOf, letter } from './names.ts'
import type { Run, RunListener } from './run.ts'
import type { DoneTile } from './tiles.ts'

export interface JobEnd {
  readonly run: Run
  /** Null if the run began before this page joined. */
  readonly seconds: number | null
  /** The number of tiles of each member, in the order of the letters. */
  readonly counts: readonly (readonly [string, number])[]
}

interface JobListener {
  /** The picture has a new tile, or was cleared. */
  changed(): void
  ended(end: JobEnd): void
}

/** The job's panel: the picture, its progress and its time. */
export class JobPanel implements RunListener {
  readonly #canvas: Canvas
  readonly #listener: JobListener
  readonly #bar = byId('job-progress', HTMLProgressElement)
  readonly #text = byId('job-text', HTMLElement)
  readonly #stalled = byId('job-stalled', HTMLElement)
  readonly #done = new Map<number, { readonly name: number; readonly by: DoneBy }>()
  /**
   * The member that is computing each tile, and its run. A member may begin before this page has
   * heard of the run.
   */
  readonly #computing = new Map<number, { readonly run: string; readonly name: number }>()
  #run: Run | null = null
  #isAbandoned = false
  /** When this page saw the run begin and saw its latest tile, by `performance.now()`. */
  #began: number | null = null
  #latest = 0

  constructor(canvas: Canvas, listener: JobListener) {
    this.#canvas = canvas
    this.#listener = listener
    this.#bar.max = TILES
    setInterval(() => this.#write(), 250)
  }

  get run(): Run | null {
    return this.#run
  }

  get complete(): boolean {
    return this.#done.size === TILES
  }

  /** True if tiles are missing, and have not stopped arriving. */
  get isPainting(): boolean {
    return this.#run !== null && !this.complete && this.#stalled.textContent === ''
  }

  /** The device or guest that has painted each finished tile. */
  get finished(): readonly DoneBy[] {
    return [...this.#done.values()].map(({ by }) => by)
  }

  /** For each tile, the letter of the member that computed it. */
  get makers(): readonly (string | null)[] {
    return Array.from({ length: TILES }, (_, tile) => this.#done.get(tile)).map((by) => (by ? letter(by.name) : null))
  }

  /** The number of tiles that each member has computed, by the index of its letter. */
  get tiles(): ReadonlyMap<number, number> {
    const counts = new Map<number, number>()
    for (const { name } of this.#done.values()) counts.set(name, (counts.get(name) ?? 0) + 1)
    return counts
  }

  /** Resolves once this page shows `count` tiles of this run, or after five seconds. */
  async reach(run: string, count: number): Promise<void> {
    const isThere = (): boolean => this.#run?.id === run && this.#done.size >= count
    for (const deadline = Date.now() + 5000; !isThere() && Date.now() < deadline;) await wait(50)
  }

  /** Resolves with the seconds that this run took, or with null if it is replaced or abandoned. */
  async timeOf(run: string): Promise<number | null> {
    await this.reach(run, 0)
    while (this.#run?.id === run && !this.complete && !this.#isAbandoned) await wait(50)
    return this.#run?.id === run && this.complete ? this.#seconds() : null
  }

  /** How many tiles this member is computing. */
  inHand(name: number): number {
    return [...this.#computing.values()].filter((one) => one.name === name).length
  }

  began(run: Run, live: boolean): void {
    if (run.id === this.#run?.id) return
    this.#run = run
    this.#isAbandoned = false
    this.#began = live ? performance.now() : null
    this.#done.clear()
    setText(this.#stalled, '')
    this.#canvas.clear()
    for (const [tile, at] of [...this.#computing]) {
      if (at.run === run.id) this.#canvas.began(tile, hexOf(at.name))
      else this.#computing.delete(tile)
    }
    this.#write()
    this.#listener.changed()
  }

  done(run: Run, { index, value: { bytes, name }, by }: DoneTile): void {
    if (run.id !== this.#run?.id || this.#done.has(index)) return
    this.#done.set(index, { name, by })
    this.#computing.delete(index)
    this.#latest = performance.now()
    setText(this.#stalled, '')
    const tint = hexOf(name)
    if (run.photo) void this.#canvas.painted(index, new Uint8Array(bytes), tint)
    else this.#canvas.done(index, bytes, tint)
    this.#write()
    this.#listener.changed()
    if (!this.complete) return
    const counts = [...this.tiles].sort(([a], [b]) => a - b).map(([name, count]) => [letter(name), count] as const)
    this.#listener.ended({ run, seconds: this.#seconds(), counts })
  }

  stalled(run: Run, reason: string): void {
    if (run.id !== this.#run?.id || this.complete) return
    setText(this.#stalled, `No tiles arrive. The job reports “${reason}”. “Look inside”, below, has the details.`)
  }

  abandoned(run: Run): void {
    if (run.id === this.#run?.id) this.#isAbandoned = true
  }

  heard(message: Gossip): void {
    if (message.kind === 'tile') this.done(message.run, message.result)
    if (message.kind !== 'began') return
    const { run, tile, name } = message
    const shown = run === this.#run?.id
    if (shown && this.#done.has(tile)) return
    this.#computing.set(tile, { run, name })
    if (shown) this.#canvas.began(tile, hexOf(name))
  }

  /** A member is gone. Other members may take the tiles that it was computing. */
  gone(name: number): void {
    for (const [tile, at] of [...this.#computing]) {
      if (at.name !== name) continue
      this.#computing.delete(tile)
      if (at.run === this.#run?.id && !this.#done.has(tile)) this.#canvas.dropped(tile)
    }
  }

  #seconds(): number | null {
    return this.#began === null ? null : ((this.complete ? this.#latest : performance.now()) - this.#began) / 1000
  }

  #write(): void {
    if (this.#bar.value !== this.#done.size) this.#bar.value = this.#done.size
    const seconds = this.complete || this.isPainting ? this.#seconds() : null
    const count = this.complete ? `All ${TILES} tiles` : `${this.#done.size} of ${TILES} tiles`
    const words = seconds === null ? count : `${count} in ${seconds.toFixed(1)} s`
    setText(this.#text, this.#run === null ? 'Starting…' : words)
  }
}
