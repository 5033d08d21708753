// What the programs for options share: the way to declare them, and to record times.
import type { AnyTasks, Handlers, TaskContext, TaskQueue } from '../../../../src/index.ts'
import { describeError, OWN, summarize } from '../trace.ts'
import type { World } from '../world.ts'

export const MINUTE = 60_000
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR
/** A wait that has no limit by default must last this long. */
export const LONG = 25 * HOUR

export const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

// biome-ignore lint/suspicious/noExplicitAny: One scene passes the options of several calls.
export type Options = Record<string, any>

/** A fixed program. It passes `options` to the call under test, and records what follows. */
export type Scene = (world: World, options: Options) => Promise<void>

/** A value that each run creates for itself, such as a signal. */
export class Made {
  readonly label: string
  readonly make: (world: World) => unknown

  constructor(label: string, make: (world: World) => unknown) {
    this.label = label
    this.make = make
  }
}

/** One run of a scene. */
export interface Case {
  /** The call, the scene and the options, such as `TaskQueue.add in failing with retry: 1`. */
  readonly name: string
  /** The option that it varies, by its name in api-options.ts. */
  readonly option?: string
  /** The same run without that option, which must observe something else. */
  readonly unlike?: Case
  run(world: World): Promise<void>
}

function show(value: unknown): string {
  if (value instanceof Made) return value.label
  if (Array.isArray(value)) return `[${value.map(show).join(', ')}]`
  if (typeof value === 'string') return `'${value}'`
  if (typeof value !== 'object' || value === null) return String(value)
  const entries = Object.entries(value).map(([key, one]) => `${key}: ${show(one)}`)
  return `{${entries.join(', ')}}`
}

/** Returns a copy of the options with a value at a path. */
export function withValue(options: Options, [key = '', ...rest]: readonly string[], value: unknown): Options {
  return { ...options, [key]: rest.length === 0 ? value : withValue(options[key] ?? {}, rest, value) }
}

/**
 * Declares the runs of a scene: one with the options `base`, which shows the defaults, and one for
 * each value of each option. An option's first value must change what the scene observes. Its other
 * values are further modes and boundaries.
 */
export function vary(
  call: string,
  scenes: Readonly<Record<string, Scene>>,
  values: Readonly<Record<string, readonly unknown[]>> = {},
  { base = {} }: { base?: Options } = {},
): Case[] {
  return Object.entries(scenes).flatMap(([title, scene]) => {
    const caseOf = (options: Options): Case => ({
      name: `${call} in ${title} with ${show(options)}`,
      run: (world) => {
        const made = Object.entries(options).map(([key, one]) => [key, one instanceof Made ? one.make(world) : one])
        return scene(world, Object.fromEntries(made))
      },
    })
    const plain = caseOf(base)
    const varied = Object.entries(values).flatMap(([path, list]) =>
      list.map((value, at): Case => {
        const one = caseOf(withValue(base, path.split('.'), value))
        const option = call + (call.includes(' ') ? '.' : ' ') + path
        return at === 0 ? { ...one, option, unlike: plain } : one
      }),
    )
    return [plain, ...varied]
  })
}

export const abortsAt = (ms: number): Made =>
  new Made(`aborts at ${ms}`, (world) => {
    const controller = new AbortController()
    void world.until(ms).then(() => controller.abort())
    return controller.signal
  })

export const ABORTED = new Made('aborted', () => AbortSignal.abort())
/** The signals for a call that is made at 1 s. */
export const SIGNALS = [abortsAt(3000), ABORTED]

/** A callback that records its calls. */
export const LISTENER = new Made('a listener', (world) => (value: unknown) => {
  world.mark('the listener')
  world.trace.append('calls of the listener', value)
})

/** Records when and how a call settles. A call that is pending at the end leaves no record. */
export async function timed(world: World, name: string, call: () => unknown): Promise<void> {
  const outcome = await (async () => call())().then(summarize, describeError)
  world.mark(name)
  world.trace.append(`outcome of ${name}`, outcome)
}

/** Records when a stream yields what, and how it ends. It leaves out repeated values. */
export function follow<T>(
  world: World,
  name: string,
  open: () => AsyncIterable<T> | Promise<AsyncIterable<T>>,
  pick: (value: T) => unknown,
): void {
  void timed(world, `the end of ${name}`, async () => {
    let last: string | undefined
    for await (const value of await open()) {
      const text = JSON.stringify(pick(value))
      if (text === last) continue
      last = text
      world.mark(name)
      world.trace.append(name, text)
    }
  })
}

/** Records when and why a signal aborts. */
export function watchSignal(world: World, name: string, signal: AbortSignal): void {
  signal.addEventListener('abort', () => {
    const { reason } = signal
    void timed(world, name, () => reason)
  })
}

/** The input of the task `run`. */
export interface Work {
  readonly label: string
  /** How long an attempt takes. The default is a second. */
  readonly ms?: number
  readonly fails?: boolean
  readonly file?: Blob
}

/** An item that takes no time and leaves no record. */
export const FILLER: Work = { label: 'filler' }

/** Handlers that record each attempt's start and worker, and its interruption. */
export function handlers(world: World, worker?: string): Handlers<AnyTasks> {
  const run = async ({ label, ms = 1000, fails, file }: Work, { signal }: TaskContext): Promise<unknown> => {
    if (label === FILLER.label) return label
    world.mark(`starts of ${label}`)
    if (worker !== undefined) world.trace.append(`workers of ${label}`, worker)
    await world.time.sleep(ms, signal).catch((error) => {
      void timed(world, `the interruption of ${label}`, () => error)
      throw error
    })
    if (fails) throw new Error(OWN + label)
    return file ?? label
  }
  return { run, other: run }
}

export type Queue = TaskQueue<AnyTasks>

/** Adds a task, and records its end. */
export async function add(world: World, queue: Queue, work: Work, options: Options = {}): Promise<string> {
  const task = await queue.add('run', work, options)
  void timed(world, `the result of ${work.label}`, () => task.result())
  return task.id
}

export async function collect<T>(stream: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const one of stream) all.push(one)
  return all
}
