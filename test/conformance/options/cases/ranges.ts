// The values that each option accepts: unusual ones, and the largest number or the longest text.
import { describeError } from '../trace.ts'
import type { Page, World } from '../world.ts'
import { type Case, DAY, type Options, type Scene, vary, withValue } from './parts.ts'

type Probe = (page: Page, value: unknown, world: World) => unknown

const UNUSUAL = [-Infinity, -1, 0, 0.0005, 0.5, 1, 1.5, Infinity, Number.NaN, null, true, false, '', 'text', '5']

/** Records the outcome for each unusual value, and bisects for the largest accepted one. */
const probing =
  (probe: Probe, kind: Kind): Scene =>
  async (world) => {
    const page = await world.open()
    const outcomeOf = (value: unknown): Promise<string> =>
      (async () => probe(page, value, world))().then(() => 'accepted', describeError)
    for (const value of UNUSUAL) world.trace.set(`${typeof value} ${value}`, await outcomeOf(value))
    if (kind === 'choice') return
    let accepted = 0
    let refused = kind === 'text' ? 2 ** 13 : 2 ** 53
    while (refused - accepted > 1) {
      // The first steps find the order of magnitude.
      const middle = Math.floor(
        refused > 4 * accepted + 4 ? Math.sqrt((accepted + 1) * refused) : accepted + (refused - accepted) / 2,
      )
      if ((await outcomeOf(kind === 'text' ? 'x'.repeat(middle) : middle)) === 'accepted') accepted = middle
      else refused = middle
    }
    world.trace.set('largest', accepted)
  }

type Kind = 'number' | 'text' | 'choice'

/** Declares a program for each path. `base` has what the options need beside them. */
function ranges(
  call: string,
  act: (page: Page, options: Options, world: World) => unknown,
  paths: Partial<Record<Kind, string>>,
  { base = {} }: { base?: Options } = {},
): Case[] {
  return Object.entries(paths).flatMap(([kind, list]) =>
    list.split(' ').flatMap((path) => {
      const probe: Probe = (page, value, world) => act(page, withValue(base, path.split('.'), value), world)
      return vary(call, { [`the range of ${path}`]: probing(probe, kind as Kind) })
    }),
  )
}

const add = ({ queue }: Page, options: Options): unknown => queue.add('run', 0, options)
const map = async ({ queue }: Page, options: Options): Promise<void> => (await queue.map('run', [], options)).added
const configure = ({ queue }: Page, options: Options): unknown => queue.configure(options)
const rate = { limit: 1, per: 1000 }

export const RANGES: readonly Case[] = [
  ...ranges('TaskQueue.add', add, {
    number:
      'priority delay runAt retry retry.max retry.backoff retry.backoff.delay retry.backoff.max retry.backoff.jitter maxCrashes timeout expires',
    text: 'id group affinity dedup.key requires.label',
    choice: 'retry.backoff.type requires after onDepFail onDuplicate dedup signal onProgress waitForCopy',
  }),
  ...ranges(
    'TaskQueue.add',
    add,
    { number: 'dedup.throttle', choice: 'dedup.mode' },
    { base: { dedup: { key: 'key' } } },
  ),
  ...ranges('TaskQueue.map', map, {
    number: 'keepFor readAhead',
    text: 'id',
    choice: 'batches spillResults keepAwake',
  }),
  ...ranges('TaskQueue.map', map, { text: 'meta' }),
  ...ranges('QueueAdmin.configure', configure, {
    number: 'concurrency maxPending keep keepFailed keepFor eachGroup.weight eachGroup.concurrency',
    choice: 'paused eachGroup.ordered eachGroup.stopOnFailure',
  }),
  ...ranges('QueueAdmin.configure', configure, { number: 'rate.limit rate.per' }, { base: { rate } }),
  ...ranges('QueueAdmin.pause', ({ queue }, options) => queue.pause(options), { number: 'for' }),
  ...ranges('QueueAdmin.tasks', ({ queue }, options) => queue.tasks(options).next(), {
    number: 'limit',
    choice: 'state order',
  }),
  ...ranges('Keeper.queue', ({ keeper }, options) => keeper.queue('other', options), {
    number: 'valueBytesMax',
    choice: 'names',
  }),
  ...ranges(
    'TaskQueue.worker',
    async ({ queue }, options, world) => (await queue.worker(() => world.runner({ run: () => 0 }), options)).close(),
    { number: 'renewAfter loadTimeout', choice: 'speculative whenHidden whileOnline keepAwake labels' },
  ),
  ...ranges('TaskQueue.worker', async ({ queue }, options) => (await queue.worker({ run: () => 0 }, options)).close(), {
    number: 'slots',
  }),
  ...ranges(
    'TaskQueue.schedule',
    async ({ queue }, { times, ...task }) => {
      await queue.schedule('id', times, { name: 'run', input: 0, ...task })
      await queue.unschedule('id')
    },
    { number: 'times.every', choice: 'times.start missed overlap' },
    { base: { times: { every: DAY } } },
  ),
  ...ranges('Keeper.ids', ({ keeper }, options) => keeper.ids('i', options), { number: 'block' }),
  ...ranges('PlainQueue.put', ({ keeper }, options) => keeper.plainQueue('p').put('', options), { number: 'priority' }),
  ...ranges('Locks.request', ({ keeper }, options) => keeper.locks.request('a', options, () => 0), {
    choice: 'mode steal ifAvailable lossPolicy',
  }),
  ...ranges('Locks.revoke', ({ keeper }, options) => keeper.locks.revoke('a', options), { number: 'grace' }),
  ...ranges('Semaphore.request', ({ keeper }, options) => keeper.semaphore('s', 3).request(options, () => 0), {
    number: 'permits',
  }),
  ...ranges(
    'Services.provider',
    async ({ keeper }, options) => (await keeper.services.provider('s', options)).close(),
    {
      number: 'failures downFor',
      choice: 'strategy',
    },
  ),
]
