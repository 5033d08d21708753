import { type Job, type JobResult, jsonOf, type Keeper, KeeperError, type Labels, TaskError } from '../src/index.ts'
import type { MemberSession } from './own-member.ts'
import { type Jobs, type Picture, QUEUE, type Tile } from './tiles.ts'
import { follow, start } from './work.ts'

/** The node that names the run which all pages show. */
const RUN = '/demo/run'
/** The lock that keeps two pages from deleting each other's new job. */
const STARTING = 'starting'

/** One painting of a picture: a job with an item for each tile. */
export interface Run {
  readonly id: string
  /** The id of its job. */
  readonly job: string
  /** Whether the run paints a visitor's picture instead of the Mandelbrot set. */
  readonly photo: boolean
  /** Whether only some tabs may paint it, for a measurement. */
  readonly limited: boolean
}

export interface RunListener {
  /** `live` is false if the run began before this page joined, so that its time is unknown. */
  began(run: Run, live: boolean): void
  done(run: Run, result: JobResult<Tile>): void
}

/** Starts a run in place of the current one, and returns its id. */
export function startRun({ keeper }: MemberSession, what: Omit<Picture, 'run'>, requires: Labels): Promise<string> {
  return keeper.locks.request(STARTING, () => replaceRun(keeper, what, requires))
}

/** Starts a run, unless there is an unfinished one that any tab can help with. Returns its id. */
export function ensureRun({ keeper }: MemberSession, what: Omit<Picture, 'run'>): Promise<string> {
  return keeper.locks.request(STARTING, async () => {
    const current = await currentRun(keeper)
    const isRunning = current !== null && !current.run.limited && (await current.job.progress()).open > 0
    return isRunning ? current.run.id : replaceRun(keeper, what, {})
  })
}

/**
 * Deletes the earlier runs, starts a new one on the tabs that have the labels `requires`, and
 * returns its id. The run is published only when all its tiles are stored, so that no page waits for
 * the rest if this one dies.
 */
async function replaceRun(keeper: Keeper, what: Omit<Picture, 'run'>, requires: Labels): Promise<string> {
  const id = crypto.randomUUID().slice(0, 8)
  await Promise.all((await keeper.queue(QUEUE).jobs()).map((earlier) => earlier.delete()))
  const job = await start(keeper, { ...what, run: id }, requires)
  await job.added
  const run: Run = { id, job: job.id, photo: what.photo !== null, limited: Object.keys(requires).length > 0 }
  await Promise.all([keeper.create(RUN, null, { ifMissing: true }), keeper.setData(RUN, JSON.stringify(run))])
  return id
}

/** Returns the run that is shown now with its job, or null if there is none. */
async function currentRun(keeper: Keeper): Promise<{ readonly run: Run; readonly job: Job<Tile> } | null> {
  try {
    const { data } = await keeper.getData(RUN)
    const run: Run = Object(jsonOf(data))
    if (typeof run.id !== 'string' || typeof run.job !== 'string') return null
    const job = await keeper.queue<Jobs>(QUEUE).job(run.job)
    return job === null ? null : { run, job }
  } catch (error) {
    // There is no run yet, or a visitor has edited the node by hand.
    const isMissing = error instanceof KeeperError && ['NoNode', 'BadArguments'].includes(error.code)
    if (isMissing || error instanceof SyntaxError) return null
    throw error
  }
}

/** Reports each tile of the current run. Resolves when that run or the session has ended. */
export async function followCurrentRun({ keeper, signal }: MemberSession, done: RunListener['done']): Promise<void> {
  try {
    const current = await currentRun(keeper)
    if (current !== null) await follow(current.job, (result) => done(current.run, result), signal)
  } catch (error) {
    if (!(signal.aborted || error instanceof TaskError || error instanceof KeeperError)) throw error
  }
}

/** Reports the current run and each of its tiles while the session lasts. */
export async function followRuns({ keeper, signal }: MemberSession, listener: RunListener): Promise<void> {
  let shown = ''
  let stop = new AbortController()
  try {
    const changes = await keeper.watch(RUN, { signal })
    for (let live = false; ; live = true) {
      const current = await currentRun(keeper)
      if (current !== null && current.run.id !== shown) {
        const { run, job } = current
        stop.abort()
        stop = new AbortController()
        shown = run.id
        listener.began(run, live)
        const until = AbortSignal.any([signal, stop.signal])
        follow(job, (result) => listener.done(run, result), until).catch((error) => {
          // A new run has cancelled this one, or the session has ended.
          if (!(until.aborted || error instanceof TaskError || error instanceof KeeperError)) throw error
        })
      }
      if ((await changes.next()).done) return
    }
  } catch (error) {
    // The session has ended. The next one calls this function again.
    if (!(error instanceof KeeperError)) throw error
  } finally {
    stop.abort()
  }
}
