// Everything that the public API can write to, each with a model of what its writes do.
import { textOrEmpty, utf8 } from '../../../src/base/bytes.ts'
import { hasCode } from '../../../src/base/errors.ts'
import type { Acl, AnyTasks, Keeper, Op, Permission, Presence, TaskQueue } from '../../../src/index.ts'
import { valueStore } from '../../../src/stores/index.ts'

/** A call that has just been made. */
export interface Write {
  readonly settled: Promise<unknown>
  /** Returns the state after the write, or null if the write must be refused in this state. */
  readonly next: (state: string) => string | null
  /** Changes the objects that were passed to the call. */
  readonly reuse?: () => unknown
  /** True if the write is refused when the page has not seen the value since its session ended. */
  readonly needsSeenValue?: boolean
}

/** One thing, in its initial state. */
export interface Thing {
  readonly initial: string
  /** Each key begins with the name of a public method. `n` is different for each call. */
  readonly writes: Readonly<Record<string, (n: number) => Write>>
  /** Reads the stored state through another page. */
  read(): Promise<string>
}

export interface Pages {
  readonly keeper: Keeper
  readonly other: Keeper
  /** A name that no other thing has. */
  readonly name: string
  /** Resolves when so many milliseconds have passed. */
  readonly sleep: (ms: number) => Promise<void>
}

const NONE = 'none'

/** Calls `write` with the bytes of `n`, and overwrites them afterwards. */
function withBytes(n: number, write: (bytes: Uint8Array) => Promise<unknown>, next: Write['next']): Write {
  const bytes = utf8(String(n))
  return { settled: write(bytes), next, reuse: () => bytes.fill(63) }
}

/** Calls `write` with an object that has `n` a few levels down, and changes that afterwards. */
function withObject(n: number, write: (value: Nested) => Promise<unknown>, next: Write['next']): Write {
  const value = nested(n)
  return { settled: write(value), next, reuse: () => value.a.b.fill(-1) }
}

type Nested = { a: { b: number[] } }
const nested = (n: number): Nested => ({ a: { b: [n] } })
const numbersOf = (value: unknown): string => (value as Nested | undefined)?.a.b.join() ?? NONE
const appended = (n: number) => (state: string) => (state === NONE ? String(n) : `${state},${n}`)
const append = (value: Nested | undefined, n: number): Nested => ({ a: { b: [...(value?.a.b ?? []), n] } })
const ifPresent = (next: Write['next']) => (state: string) => (state === NONE ? null : next(state))

function orNone(error: unknown): string {
  if (hasCode(error, 'NoNode')) return NONE
  throw error
}

const dataAt = (keeper: Keeper, path: string): Promise<string> =>
  keeper.getData(path).then(({ data }) => textOrEmpty(data), orNone)

async function node({ keeper, other, name }: Pages): Promise<Thing> {
  const path = `/${name}/folder/node`
  const withData = (n: number) => ifPresent((state) => `${n} ${state.split(' ')[1]}`)
  return {
    initial: NONE,
    writes: {
      'Keeper.create': (n) =>
        withBytes(
          n,
          (bytes) => keeper.create(path, bytes, { parents: true }),
          (state) => (state === NONE ? `${n} 5` : null),
        ),
      'Keeper.create if missing': (n) =>
        withBytes(
          n,
          (bytes) => keeper.create(path, bytes, { parents: true, ifMissing: true }),
          (state) => (state === NONE ? `${n} 5` : state),
        ),
      'Keeper.setData': (n) => withBytes(n, (bytes) => keeper.setData(path, bytes), withData(n)),
      'Keeper.multi': (n) => {
        const ops: Op[] = [{ op: 'setData', path, data: String(n) }]
        return { settled: keeper.multi(ops), next: withData(n), reuse: () => ops.pop() }
      },
      'Keeper.setAcl': () => {
        const permissions: Permission[] = ['read', 'write', 'admin']
        const acl: Acl[] = [{ scheme: 'world', id: 'anyone', permissions }]
        const next = ifPresent((state) => `${state.split(' ')[0]} 3`)
        return { settled: keeper.setAcl(path, acl), next, reuse: () => permissions.push('create') }
      },
      'Keeper.delete': () => {
        const options = { version: -1 }
        const reuse = () => Object.assign(options, { version: 99 })
        return { settled: keeper.delete(path, options), next: ifPresent(() => NONE), reuse }
      },
    },
    async read() {
      const data = await dataAt(other, path)
      return data === NONE ? NONE : `${data} ${(await other.getAcl(path)).acl[0]?.permissions.length}`
    },
  }
}

async function cell({ keeper, other, name }: Pages): Promise<Thing> {
  const own = () => keeper.cell<Nested>(name)
  return {
    initial: NONE,
    writes: {
      'Cell.set': (n) =>
        withObject(
          n,
          (value) => own().set(value),
          () => String(n),
        ),
      'Cell.set if empty': (n) =>
        withObject(
          n,
          (value) => own().set(value, { ifVersion: null }),
          (state) => (state === NONE ? String(n) : null),
        ),
      'Cell.update': (n) => ({ settled: own().update((value) => append(value, n)), next: appended(n) }),
      'Cell.delete': () => ({ settled: own().delete(), next: () => NONE }),
    },
    read: async () => numbersOf((await other.cell(name).get())?.value),
  }
}

async function counter({ keeper, other, name }: Pages): Promise<Thing> {
  const add = (n: number): Write => {
    let sum: number | undefined
    const settled = keeper.counter(name).add(n)
    // The result shows which calls came first.
    const next = (state: string) => (sum === undefined || sum === Number(state) + n ? String(Number(state) + n) : null)
    return { settled: settled.then((result) => (sum = result)), next }
  }
  return { initial: '0', writes: { 'Counter.add': add }, read: async () => String(await other.counter(name).get()) }
}

async function ids({ keeper, other, name }: Pages): Promise<Thing> {
  const take = (): Write => {
    let id: number | undefined
    const settled = keeper.ids(name, { block: 1 }).next()
    const next = (state: string) => (id === undefined || id === Number(state) + 1 ? String(Number(state) + 1) : null)
    return { settled: settled.then((result) => (id = result)), next }
  }
  const read = async () => String((await other.ids(name, { block: 1 }).next()) - 1)
  return { initial: '0', writes: { 'IdGenerator.next': take }, read }
}

async function latch({ keeper, other, name }: Pages): Promise<Thing> {
  return {
    initial: '50',
    writes: {
      'CountdownLatch.countDown': () => ({
        settled: keeper.latch(name, 50).countDown(),
        next: (state) => String(Number(state) - 1),
      }),
      'CountdownLatch.reset': () => ({ settled: keeper.latch(name, 50).reset(), next: () => '50' }),
    },
    read: async () => String(await other.latch(name, 50).remaining()),
  }
}

async function barrier({ keeper, other, name }: Pages): Promise<Thing> {
  return {
    initial: 'open',
    writes: {
      'Barrier.close': () => ({ settled: keeper.barrier(name).close(), next: () => 'closed' }),
      'Barrier.open': () => ({ settled: keeper.barrier(name).open(), next: () => 'open' }),
    },
    read: async () => ((await other.exists(`/tk/barriers/${name}/gate`)) === null ? 'open' : 'closed'),
  }
}

/** An ephemeral node that two objects keep, while further ones come and go. */
async function ephemeral(
  read: Thing['read'],
  names: Readonly<Record<'open' | 'update' | 'close', string>>,
  open: (bytes: Uint8Array) => Promise<Pick<Presence, 'update'> & AsyncDisposable>,
): Promise<Thing> {
  const kept = [await open(utf8('0')), await open(utf8('0'))] as const
  const spare = await open(utf8('0'))
  const update = (object: Pick<Presence, 'update'>) => (n: number) =>
    withBytes(
      n,
      (bytes) => object.update(bytes),
      () => String(n),
    )
  return {
    initial: '0',
    writes: {
      [names.open]: (n) => withBytes(n, open, () => String(n)),
      [names.update]: update(kept[0]),
      [`${names.update} of another object`]: update(kept[1]),
      [names.close]: () => ({ settled: Promise.resolve(spare[Symbol.asyncDispose]()), next: (state) => state }),
    },
    read,
  }
}

const member = ({ keeper, other, name }: Pages): Promise<Thing> =>
  ephemeral(
    () => dataAt(other, `/tk/groups/${name}/me`),
    { open: 'Group.join', update: 'Membership.update', close: 'Membership.leave' },
    (bytes) => keeper.membership(name).join(bytes, { id: 'me' }),
  )

const presence = ({ keeper, other, name }: Pages): Promise<Thing> =>
  ephemeral(
    () => dataAt(other, `/${name}`),
    { open: 'Keeper.presence', update: 'Presence.update', close: 'Presence.close' },
    (bytes) => keeper.presence(`/${name}`, bytes),
  )

async function service({ keeper, other, name }: Pages): Promise<Thing> {
  const offer = (payload: Nested) => keeper.services.offer(name, payload, { id: 'me' })
  await offer(nested(0))
  return {
    initial: '0',
    writes: { 'Services.offer': (n) => withObject(n, offer, () => String(n)) },
    read: async () => numbersOf((await other.services.instances(name))[0]?.payload),
  }
}

async function plainQueue({ keeper, other, name }: Pages): Promise<Thing> {
  const initial = [...'abcdefgh']
  for (const item of initial) await keeper.plainQueue(name).put(item)
  const withoutFirst = (state: string) => state.slice(2)
  return {
    initial: initial.join(),
    writes: {
      'PlainQueue.put': (n) => withBytes(n, (bytes) => keeper.plainQueue(name).put(bytes), appended(n)),
      'PlainQueue.take': () => ({ settled: keeper.plainQueue(name).take(), next: withoutFirst }),
      'PlainQueue.process': () => ({ settled: keeper.plainQueue(name).process(() => null), next: withoutFirst }),
    },
    async read() {
      const queue = other.plainQueue(name)
      const items: string[] = []
      while ((await queue.size()) > 0) items.push(textOrEmpty((await queue.take()).data))
      return items.join()
    },
  }
}

async function store({ keeper, other, name, sleep }: Pages): Promise<Thing> {
  const path = `/${name}`
  await keeper.create(path, JSON.stringify(nested(0)))
  const opening = Promise.resolve(keeper)
  const shown = [valueStore(keeper, path, nested(0)), valueStore(opening, path, nested(0))] as const
  for (const one of shown) one.subscribe(() => undefined)
  await sleep(500)
  const stores = {
    '': () => shown[0],
    ' of a promise': () => shown[1],
    ' of a new promise': () => valueStore(Promise.resolve(keeper), path, nested(0)),
  }
  const writes: Record<string, (n: number) => Write> = {}
  for (const [suffix, own] of Object.entries(stores)) {
    writes[`ValueStore.set${suffix}`] = (n) => ({
      ...withObject(
        n,
        (value) => own().set(value),
        () => String(n),
      ),
      needsSeenValue: true,
    })
    writes[`ValueStore.update${suffix}`] = (n) => ({
      settled: own().update((value) => append(value, n)),
      next: appended(n),
    })
  }
  return { initial: '0', writes, read: async () => numbersOf(JSON.parse(await dataAt(other, path))) }
}

async function configuration({ keeper, other, name }: Pages): Promise<Thing> {
  const withPause = (pause: string) => (state: string) => `${state.split(' ')[0]} ${pause}`
  return {
    initial: '0 running',
    writes: {
      'QueueAdmin.configure': (n) => {
        const limits = { concurrency: n }
        const settled = keeper.queue(name).configure({ groups: { mail: limits } })
        const reuse = () => Object.assign(limits, { concurrency: 999 })
        return { settled, next: (state) => `${n} ${state.split(' ')[1]}`, reuse }
      },
      'QueueAdmin.pause': () => ({ settled: keeper.queue(name).pause(), next: withPause('paused') }),
      'QueueAdmin.resume': () => ({ settled: keeper.queue(name).resume(), next: withPause('running') }),
      'QueueAdmin.delete': () => ({ settled: keeper.queue(name).delete(), next: () => '0 running' }),
    },
    async read() {
      const { groups, paused } = await other.queue(name).config()
      return `${groups?.['mail']?.concurrency ?? 0} ${paused ? 'paused' : 'running'}`
    },
  }
}

async function schedule({ keeper, other, name }: Pages): Promise<Thing> {
  const HOUR = 3_600_000
  return {
    initial: NONE,
    writes: {
      'TaskQueue.schedule': (n) => {
        const times = { every: n * HOUR }
        const settled = keeper.queue<AnyTasks>(name).schedule('report', times, { name: 'work', input: n })
        return { settled, next: () => String(n), reuse: () => Object.assign(times, { every: 999 * HOUR }) }
      },
      'QueueAdmin.unschedule': () => ({ settled: keeper.queue(name).unschedule('report'), next: () => NONE }),
    },
    async read() {
      const [found] = await other.queue(name).schedules()
      return found !== undefined && 'every' in found.times ? String(Number(found.times.every) / HOUR) : NONE
    },
  }
}

/** A task with a fixed id that no worker runs. Its state is its input, and whether it waits. */
async function task({ keeper, other, name }: Pages): Promise<Thing> {
  const queue = (): TaskQueue<AnyTasks> => keeper.queue<AnyTasks>(name)
  const handle = () => queue().handle('work', 'one')
  const options = { id: 'one', onDuplicate: 'reject' } as const
  const added = (n: number) => (state: string) => (state === NONE ? `${n} waiting` : null)
  const inState = (to: string) => ifPresent((state) => `${state.split(' ')[0]} ${to}`)
  return {
    initial: NONE,
    writes: {
      'TaskQueue.add': (n) => withObject(n, (input) => queue().add('work', input, options), added(n)),
      'TaskQueue.addAll': (n) => withObject(n, (input) => queue().addAll([{ name: 'work', input, options }]), added(n)),
      'TaskHandle.cancel': () => ({ settled: handle().cancel(), next: inState('cancelled') }),
      'TaskHandle.retry': () => ({ settled: handle().retry(), next: inState('waiting') }),
      'TaskHandle.runNow': () => ({ settled: handle().runNow(), next: ifPresent((state) => state) }),
    },
    read() {
      const stored = other.queue<AnyTasks>(name).handle('work', 'one')
      return Promise.all([stored.input(), stored.state()]).then(
        ([input, state]) => `${numbersOf(input)} ${state}`,
        orNone,
      )
    },
  }
}

/** Like `task`, for whether it exists. */
async function deletedTask({ keeper, other, name }: Pages): Promise<Thing> {
  const queue = (): TaskQueue<AnyTasks> => keeper.queue<AnyTasks>(name)
  return {
    initial: NONE,
    writes: {
      'TaskQueue.add': (n) =>
        withObject(
          n,
          (input) => queue().add('work', input, { id: 'one', onDuplicate: 'reject' }),
          (state) => (state === NONE ? 'stored' : null),
        ),
      'TaskHandle.delete': () => ({ settled: queue().handle('work', 'one').delete(), next: () => NONE }),
    },
    read: () =>
      other
        .queue<AnyTasks>(name)
        .handle('work', 'one')
        .state()
        .then(() => 'stored', orNone),
  }
}

async function job({ keeper, other, name }: Pages): Promise<Thing> {
  const first = await keeper.queue<AnyTasks>(name).map('work', [1, 2], { id: 'one' })
  const second = (await keeper.queue<AnyTasks>(name).job('one')) ?? first
  const own = (n: number) => (n % 2 === 0 ? first : second)
  return {
    initial: 'running',
    writes: {
      'Job.pause': (n) => ({ settled: own(n).pause(), next: () => 'paused' }),
      'Job.resume': (n) => ({ settled: own(n).resume(), next: () => 'running' }),
    },
    read: async () => ((await (await other.queue(name).job('one'))?.progress())?.paused ? 'paused' : 'running'),
  }
}

/** A job whose only item has failed, and which no worker runs any more. */
async function failedJob({ keeper, other, name }: Pages): Promise<Thing> {
  const queue = keeper.queue<AnyTasks>(name)
  const worker = await queue.worker({ work: () => Promise.reject(new Error('broken')) })
  const failed = await queue.map('work', [1], { id: 'one', retry: 0 })
  await failed.result().catch(() => undefined)
  await worker.close()
  const from = (before: string, after: string) => ifPresent((state) => (state === before ? after : state))
  return {
    initial: 'failed',
    writes: {
      'Job.retry': () => ({ settled: failed.retry(), next: from('failed', 'waiting') }),
      'Job.cancel': () => ({ settled: failed.cancel(), next: from('waiting', 'cancelled') }),
    },
    async read() {
      const progress = await (await other.queue(name).job('one'))?.progress()
      return progress?.failed ? 'failed' : progress?.cancelled ? 'cancelled' : 'waiting'
    },
  }
}

/** Each call adds a job of its own, so only the content can go wrong. */
async function jobs({ keeper, other, name }: Pages): Promise<Thing> {
  const queue = keeper.queue<AnyTasks>(name)
  const old = await queue.map('work', [0], { id: '0', meta: nested(0) })
  const without = (state: string) => state.replace(/^0,?/, '') || NONE
  return {
    initial: '0',
    writes: {
      'TaskQueue.map': (n) =>
        withObject(
          n,
          (meta) => queue.map('work', [n], { id: String(n), meta }).then(({ added }) => added),
          appended(n),
        ),
      'Job.delete': () => ({ settled: old.delete(), next: without }),
    },
    async read() {
      const stored = (await other.queue(name).jobs()).map(({ meta }) => numbersOf(meta))
      return stored.sort().join() || NONE
    },
  }
}

/** A task that has failed, and which no worker runs any more. */
async function deadLetter({ keeper, other, name }: Pages): Promise<Thing> {
  const queue = keeper.queue<AnyTasks>(name)
  const worker = await queue.worker({ work: () => Promise.reject(new Error('broken')) })
  const failed = await queue.add('work', 1, { retry: 0 })
  await failed.result().catch(() => undefined)
  await worker.close()
  const from = (before: string, after: string) => (state: string) => (state === before ? after : state)
  return {
    initial: 'failed',
    writes: {
      'QueueAdmin.retryDeadLetters': () => ({ settled: queue.retryDeadLetters(), next: from('failed', 'waiting') }),
      'TaskHandle.cancel': () => ({ settled: failed.cancel(), next: from('waiting', 'cancelled') }),
    },
    read: () => other.queue<AnyTasks>(name).handle('work', failed.id).state(),
  }
}

export const THINGS: Readonly<Record<string, (pages: Pages) => Promise<Thing>>> = {
  node,
  cell,
  counter,
  ids,
  latch,
  barrier,
  member,
  presence,
  service,
  'plain queue': plainQueue,
  store,
  configuration,
  schedule,
  task,
  'task that is deleted': deletedTask,
  job,
  'failed job': failedJob,
  'list of jobs': jobs,
  'dead letter': deadLetter,
}
