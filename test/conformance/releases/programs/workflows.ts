// Tasks and jobs that depend on each other, with any options, values and failures.
import type { AddOptions, Job, TaskContext, TaskHandle } from '../../../../src/index.ts'
import { fc } from '../../../fixtures/fast-check.ts'
import { describeError, OWN, summarize } from '../trace.ts'
import type { World } from '../world.ts'
import { between, family, listOf, numbers, oneOf, places, rarely, readJob, SETTLE } from './parts.ts'

const VALUES = {
  text: (label: string) => label,
  nested: (label: string) => ({ label, at: new Date(0), map: new Map([[1, [null]]]), absent: undefined }),
  bytes: (label: string) => new TextEncoder().encode(label.repeat(500)),
  file: (label: string) => new Blob([label], { type: 'text/plain' }),
  large: (label: string) => label.padEnd(40_000),
}

const FAILURES = ['throws', 'throws once', 'NonRetryable', 'RetryAfter', 'hangs', 'hangs once'] as const

const calls = fc.record({
  kind: oneOf('add', 'add', 'add', 'addAll', 'map', 'map of an iterator'),
  size: oneOf(1, 3, 5, 24),
  value: oneOf('text', 'text', 'text', 'nested', 'bytes', 'file', 'large'),
  /** What the call's last task or item does. */
  failure: fc.option(oneOf(...FAILURES), { freq: 2 }),
  duration: oneOf(0, 20, 300),
  retry: between(0, 2),
  runsOnce: rarely,
  group: oneOf('a', 'b'),
  priority: oneOf(0, 0, 0, 1),
  dedup: oneOf(null, null, 'join', 'reject', 'replace'),
  hasId: fc.boolean(),
  after: listOf(fc.nat(20), 0, 2),
  runsAfterFailure: fc.boolean(),
  usesSetup: fc.boolean(),
  commits: rarely,
  isCancelled: oneOf(false, false, false, false, false, false, true),
})

const plans = fc.record({
  place: places,
  slots: between(1, 3),
  isOrdered: rarely,
  /** If the workers start after the calls, duplicates and cancellations race with nothing. */
  startsLate: fc.boolean(),
  /** How many milliseconds each visit of a second keeper's worker lasts. */
  visits: listOf(between(0, 2000), 0, 2),
  calls: listOf(calls, 3, 8),
})

type Call = typeof calls extends fc.Arbitrary<infer T> ? T : never

interface Input extends Pick<Call, 'failure' | 'duration' | 'usesSetup' | 'commits'> {
  readonly label: string
  readonly value: unknown
  /** The name of the list in which the run has a promised place. */
  readonly line: string | null
}

function handlers({ trace, time, library }: World) {
  const loaded = new Set<unknown>()
  const work = async (input: Input, context: TaskContext): Promise<unknown> => {
    const { label, failure, value } = input
    const { shared, index, checkpoint, signal } = context
    const isFirst = trace.count(`runs of ${label}`) === 1
    if (input.line !== null) trace.append(input.line, label)
    const load = (): string => {
      // Timing decides which threads get tasks, but none may load a model that it has.
      if (loaded.has(shared)) trace.count('repeated loads')
      loaded.add(shared)
      return `model of ${shared}`
    }
    const model = input.usesSetup ? await context.setup(load, () => loaded.delete(shared)) : null
    const after = index === undefined ? await summarize(await context.after()) : null
    if (input.commits) context.alsoCommit([{ op: 'create', path: `/committed/${label}` }])
    if (input.duration > 0) await time.sleep(input.duration)
    if (failure === 'NonRetryable') throw new library.NonRetryable(OWN + label)
    if (failure === 'RetryAfter' && isFirst) throw new library.RetryAfter(500)
    if (failure === 'hangs' || (failure === 'hangs once' && isFirst)) await time.sleep(1e6, signal)
    if (failure === 'throws' || (failure === 'throws once' && isFirst)) {
      await context.saveCheckpoint(label)
      throw new RangeError(OWN + label)
    }
    return { value, model, after, shared, index, checkpoint }
  }
  return { work }
}

export const workflows = family(plans, async (world, plan) => {
  const { trace } = world
  const { keeper, queue, work } = await world.open()
  await keeper.create('/committed')
  if (plan.isOrdered) await queue.configure({ eachGroup: { ordered: true } })
  const startWorkers = async (): Promise<void> => {
    await work(plan.place, () => handlers(world), plan.slots)
    for (const ms of plan.visits) {
      const visitor = await world.open()
      const worker = await visitor.work(plan.place, () => handlers(world))
      await world.time.sleep(ms)
      await worker.close()
      await visitor.keeper.close()
    }
  }
  const working = plan.startsLate ? null : startWorkers()
  const tasks = new Map<string, TaskHandle<unknown>>()
  const jobs = new Map<string, Job<unknown>>()

  const make = async (name: string, call: Call): Promise<void> => {
    const { kind, failure, duration, usesSetup, commits, group } = call
    const size = kind === 'add' ? 1 : kind === 'addAll' || call.value === 'large' ? Math.min(call.size, 5) : call.size
    const line = plan.isOrdered ? `order of group ${group}` : null
    const inputs = numbers(size).map((at): Input => {
      const label = `${name}.${at}`
      return {
        label,
        value: VALUES[call.value](label),
        failure: at === size - 1 ? failure : null,
        duration,
        usesSetup,
        commits,
        line,
      }
    })
    // An extra run depends on which failures meet in a runner. The family `engines` fixes that.
    const runsOnce = call.runsOnce || (plan.place === 'runner' && failure?.startsWith('throws'))
    const hangs = failure?.startsWith('hangs')
    const common = {
      group,
      priority: plan.isOrdered ? 0 : call.priority,
      retry: { max: call.retry, backoff: 200 },
      maxCrashes: runsOnce ? 0 : 3,
      timeout: hangs ? 4000 : 60_000,
    }
    const id = call.hasId ? { id: name } : {}
    if (kind.startsWith('map')) {
      // A timeout may repeat the finished items of a batch, whose size depends on timing.
      const job = await queue.map('work', kind === 'map' ? inputs : inputs.values(), {
        ...common,
        ...id,
        shared: name,
        batches: !hangs,
      })
      jobs.set(name, job)
      await job.added
      if (call.isCancelled && plan.startsLate) await job.cancel()
      return
    }
    const earlier = [...jobs.values(), ...tasks.values()]
    // A task that fails with its dependency would free a shared key at an unknown time.
    const sharesKey = plan.startsLate && call.dedup !== null && kind === 'add'
    const after = sharesKey ? [] : [...new Set(call.after.flatMap((at) => earlier[at % earlier.length] ?? []))]
    const optionsOf = ({ label }: Input): AddOptions => ({
      ...common,
      ...(after.length > 0 && { after, onDepFail: call.runsAfterFailure ? 'run' : 'fail' }),
      ...(call.dedup && {
        dedup: { key: sharesKey ? 'key' : label, ...(call.dedup !== 'join' && { mode: call.dedup }) },
      }),
    })
    const first = inputs[0] as Input
    const added =
      kind === 'add'
        ? [await queue.add('work', first, { ...optionsOf(first), ...id })]
        : await queue.addAll(inputs.map((input) => ({ name: 'work', input, options: optionsOf(input) })))
    for (const [at, task] of added.entries()) tasks.set(`${name}.${at}`, task)
    if (call.isCancelled && plan.startsLate && after.length === 0) await added[0]?.cancel()
  }

  for (const [at, call] of plan.calls.entries())
    await make(`c${at}`, call).catch((error) => trace.set(`refusal of c${at}`, describeError(error)))
  await Promise.all([
    working ?? startWorkers(),
    ...[...tasks].map(([name, task]) => trace.outcome(`outcome of ${name}`, task.result())),
    ...[...jobs].map(([name, job]) => readJob(world, name, job)),
  ])
  await queue.drained()
  await world.pause(SETTLE)
  trace.set('committed', (await keeper.getChildren('/committed')).children.toSorted())
  trace.set('listed jobs', (await queue.jobs()).length)
})
