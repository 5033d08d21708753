import { type Job, type JobResult, jsonOf, type Keeper, KeeperError, type Labels, TaskError } from '../src/index.ts'
import { saying, wait } from './dom.ts'
import { TILES } from './mandelbrot.ts'
import type { MemberSession } from './own-member.ts'
import { type Jobs, type Picture, QUEUE, type Tile } from './tiles.ts'
import { follow, start } from './work.ts'

/** The node that names the run which all pages show. */
const RUN = '/demo/run'
/** The lock that keeps two pages from deleting each other's new job. */
const STARTING = 'starting'
/** Milliseconds without a tile after which the page asks the job for the reason. */
const STALLED_AFTER = 3000
/** Milliseconds for which the page waits for a photo that only other browsers have. */
const PHOTO_WITHIN = 10_000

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

interface RunWithJob {
  readonly run: Run
  readonly job: Job<Tile>
}

export interface RunListener {
  /** `live` is false if the run began before this page joined, so that its time is unknown. */
  began(run: Run, live: boolean): void
  done(run: Run, result: JobResult<Tile>): void
  /** Called repeatedly while no tile arrives, with the reason that the job reports. */
  stalled(run: Run, reason: string): void
  /** The job was cancelled or deleted, or a tile has failed, so the picture stays incomplete. */
  abandoned(run: Run): void
}

/** Starts a run in place of the current one, and returns its id. */
export function startRun({ keeper }: MemberSession, what: Omit<Picture, 'run'>): Promise<string> {
  return keeper.locks.request(STARTING, () => replaceRun(keeper, what, {}))
}

/**
 * Paints the current picture again, on the tabs with the labels `requires`, so that a visitor's
 * photo is not lost. Returns the new run's id.
 */
export function repeatRun({ keeper }: MemberSession, samples: number, requires: Labels): Promise<string> {
  return keeper.locks.request(STARTING, async () => {
    const photo = await photoOf(await currentRun(keeper))
    return replaceRun(keeper, { samples, photo }, requires)
  })
}

/**
 * Returns the id of the current run if any tab may paint it, and it is unfinished or has a photo.
 * Otherwise starts the same picture again on all tabs, and returns that run's id.
 */
export function ensureRun({ keeper }: MemberSession, samples: number): Promise<string> {
  return keeper.locks.request(STARTING, async () => {
    const current = await currentRun(keeper)
    if (current !== null && !current.run.limited) {
      if (current.run.photo || (await current.job.progress()).open > 0) return current.run.id
    }
    return replaceRun(keeper, { samples, photo: await photoOf(current) }, {})
  })
}

/** Returns a run's photo, or null if it has none. */
async function photoOf(current: RunWithJob | null): Promise<Blob | null> {
  if (!current?.run.photo) return null
  const { photo } = await current.job.shared<Picture>({ timeout: PHOTO_WITHIN })
  return photo
}

/**
 * Starts a run on the tabs that have the labels `requires`, and returns its id. The run is published
 * when all its tiles are stored, and the earlier ones are deleted after that. So the published run
 * always has its whole job, also if this page dies in between.
 */
async function replaceRun(keeper: Keeper, what: Omit<Picture, 'run'>, requires: Labels): Promise<string> {
  const id = crypto.randomUUID().slice(0, 8)
  const earlier = await keeper.queue(QUEUE).jobs()
  const job = await start(keeper, { ...what, run: id }, requires)
  await job.added
  const run: Run = { id, job: job.id, photo: what.photo !== null, limited: Object.keys(requires).length > 0 }
  await Promise.all([keeper.create(RUN, null, { ifMissing: true }), keeper.setData(RUN, JSON.stringify(run))])
  await Promise.all(earlier.map((one) => one.delete()))
  return id
}

/** Returns the run that is shown now with its job, or null if there is none. */
async function currentRun(keeper: Keeper): Promise<RunWithJob | null> {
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

/** Reports each tile of a run, and why none arrives, until all are there or `signal` aborts. */
async function followRun({ run, job }: RunWithJob, listener: RunListener, signal: AbortSignal): Promise<void> {
  let tiles = 0
  const show = (result: JobResult<Tile>): void => {
    tiles++
    listener.done(run, result)
  }
  follow(job, show, signal).catch((error) => {
    const isDeleted = error instanceof KeeperError && error.code === 'NoNode'
    if (error instanceof TaskError || isDeleted) return listener.abandoned(run)
    // The run was replaced, or the session has ended.
    if (!(signal.aborted || error instanceof KeeperError)) throw error
  })
  while (tiles < TILES && !signal.aborted) {
    const before = tiles
    const isStalled = (): boolean => tiles === before && !signal.aborted
    await wait(STALLED_AFTER)
    if (!isStalled()) continue
    const reason = await job.report().then((report) => report.reason, saying)
    if (isStalled()) listener.stalled(run, reason)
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
        stop.abort()
        stop = new AbortController()
        shown = current.run.id
        listener.began(current.run, live)
        void followRun(current, listener, AbortSignal.any([signal, stop.signal]))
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
