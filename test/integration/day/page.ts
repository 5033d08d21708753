// The application of the ordinary day. `application` runs in each page, so it can use no import.
import type { Keeper, KeeperOpenOptions, LockLostError } from '../../../src/index.ts'

export interface Settings {
  readonly library: string
  readonly options: KeeperOpenOptions
  /** If true, a page with a blocked main thread counts as stopped. */
  readonly linksNeedMainThread: boolean
}

export interface Answer {
  readonly kind: 'answer'
  readonly name: string
  readonly input: string
  readonly since: number
  readonly value?: number | undefined
  readonly error?: string
  /** Why the call may fail: its page has stopped meanwhile, or had only just woken. */
  readonly excuse: 'stopped' | 'woken' | null
  /** True if the page was visible, and has run throughout the call. */
  readonly isTimed: boolean
}

type Observation =
  | Answer
  | { readonly kind: 'call'; readonly name: string; readonly input: string }
  | { readonly kind: 'held'; readonly name: string; readonly since: number }
  | { readonly kind: 'aborted' | 'overlap' | 'error' | 'note'; readonly text: string }

/** What a page has observed. Times are those of `Date.now()`. */
export type Entry = Observation & { readonly page: string; readonly at: number }

/** What the ensemble holds in the evening. */
export interface Totals {
  readonly counters: Readonly<Record<string, number>>
  /** The id of each task, once for each committed completion. */
  readonly completions: readonly string[]
}

/** Starts the application, and returns what the user can do with it. */
export function application({ library, options, linksNeedMainThread }: Settings) {
  const page = `${new URLSearchParams(location.search).get('page')}-${crypto.randomUUID().slice(0, 4)}`
  const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
  let serial = 0
  // Only localStorage takes the last entries of a page that closes.
  const record = (what: Observation): void =>
    localStorage.setItem(`day ${page} ${serial++}`, JSON.stringify({ page, at: Date.now(), ...what }))
  const complain = (...words: unknown[]): void => record({ kind: 'error', text: words.join(' ') })
  console.error = complain
  console.warn = complain
  addEventListener('error', ({ message }) => complain(message))
  addEventListener('unhandledrejection', ({ reason }) => complain('unhandled', reason, reason?.stack))

  /** A page is `woken` until it knows whether its session has survived. */
  let state: 'running' | 'stopped' | 'woken' = 'running'
  /** Aborts when the page stops, and is replaced when it wakes. */
  let awake = new AbortController()
  /** The value of `awake.signal` during the last increment that has succeeded. */
  let provenAwake = awake.signal
  let onProven: (() => void) | null = null
  /** Resolves the current `useUntilAdvised`. */
  let onAdvice = (): void => undefined
  let isAdvised = false
  let blocks = 0
  const holds = new Map<AbortSignal, string>()
  const pending = new Set<Promise<unknown>>()

  function stop(text: string): void {
    record({ kind: 'note', text })
    state = 'stopped'
    awake.abort()
  }
  function wake(text: string): void {
    if (state !== 'stopped') return
    record({ kind: 'note', text })
    state = 'woken'
    awake = new AbortController()
    const enterAll = (): void => {
      for (const [signal, name] of holds) if (before.has(signal)) enter(name, signal)
    }
    const before = new Set(holds.keys())
    if (text === 'resumed' || text === 'restored') enterAll()
    // No event tells the keeper of a stop or a block, so the holds count from the next write.
    onProven = text === 'continued' || text === 'unblocked' ? enterAll : null
    void round()
  }
  let isLeft = false
  // Firefox and WebKit abort a page's imports as soon as a navigation begins.
  if (!('onfreeze' in document)) addEventListener('beforeunload', () => stop('leaving'))
  // These two run before the library's listeners. The other two run as an application's do.
  addEventListener('freeze', () => stop('frozen'), { capture: true })
  addEventListener(
    'pagehide',
    () => {
      isLeft = true
      stop('left')
    },
    { capture: true },
  )
  document.addEventListener('resume', () => isLeft || wake('resumed'))
  addEventListener('pageshow', () => {
    isLeft = false
    wake('restored')
  })

  /**
   * Holds the Web Lock of this name while `signal` is live and the page runs. Each page steals it,
   * so that a slow release is no alarm: only a page that is robbed while it is inside reports one.
   */
  function enter(name: string, signal: AbortSignal): void {
    if (signal.aborted || awake.signal.aborted) return
    const since = Date.now()
    const ends = [signal, awake.signal]
    const left = Promise.race(ends.map(untilAborted)).then(() => record({ kind: 'held', name, since }))
    navigator.locks
      .request(`day ${name}`, { steal: true }, () => left)
      .catch(() => {
        if (!ends.some(({ aborted }) => aborted)) record({ kind: 'overlap', text: name })
      })
  }

  function untilAborted(signal: AbortSignal): Promise<unknown> {
    return new Promise((resolve) => (signal.aborted ? resolve(null) : signal.addEventListener('abort', resolve)))
  }

  /** Checks a hold or a term, and resolves when it has ended. */
  async function check(name: string, signal: AbortSignal): Promise<void> {
    const stopped = awake.signal
    holds.set(signal, name)
    enter(name, signal)
    await untilAborted(signal)
    holds.delete(signal)
    const { loss } = signal.reason as LockLostError
    // A hold that has survived a stop counts again once its page has written.
    const isExcused = stopped.aborted && provenAwake.aborted
    if (loss !== 'released' && !isExcused) record({ kind: 'aborted', text: `${name}: ${loss}` })
  }

  /** Makes the user wait for this work, so that the day fails if it hangs. */
  function track<T>(work: Promise<T>): Promise<T> {
    const settled = Promise.allSettled([work])
    pending.add(settled)
    void settled.then(() => pending.delete(settled))
    return work
  }

  /** Records a call and its outcome. Resolves with null if it fails. */
  async function call<T>(name: string, input: string, act: () => Promise<T>): Promise<T | null> {
    const before = { state, blocks, stopped: awake.signal, isVisible: !document.hidden }
    const since = Date.now()
    const answer = (outcome: Pick<Answer, 'value' | 'error'>): void => {
      const isWoken = before.state === 'woken' && outcome.error?.startsWith('SessionExpired')
      const excuse = before.stopped.aborted ? 'stopped' : isWoken ? 'woken' : null
      const isTimed = before.isVisible && !document.hidden && !before.stopped.aborted && before.blocks === blocks
      record({ kind: 'answer', name, input, since, excuse, isTimed, ...outcome })
    }
    record({ kind: 'call', name, input })
    try {
      const value = await track(act())
      if (!before.stopped.aborted) state = 'running'
      if (!before.stopped.aborted && name === 'count') {
        provenAwake = before.stopped
        isAdvised = false
        onProven?.()
        onProven = null
      }
      answer({ value: typeof value === 'number' ? value : undefined })
      return value
    } catch (error) {
      answer({ error: `${(error as { code?: string }).code}: ${error}` })
      return null
    }
  }

  /** Repeats a call without which the page cannot work. Each failure is recorded. */
  async function insist<T>(name: string, act: () => Promise<T>): Promise<T> {
    for (; ; await sleep(500)) {
      const value = await call(name, '', act)
      if (value !== null) return value
    }
  }

  async function open(): Promise<Keeper> {
    const tabkeeper: Window['tabkeeper'] = await loading
    const onNotice: KeeperOpenOptions['onNotice'] = ({ code, message }) => {
      record({ kind: ['Starting', 'NoQuorum', 'Over'].includes(code) ? 'note' : 'error', text: `${code}: ${message}` })
      // The locks show for which tab a page waits.
      if (code !== 'Over')
        void navigator.locks.query().then(({ held }) => console.debug(`locks ${JSON.stringify(held)}`))
      if (code === 'Over' || !message.includes('show that tab')) return
      isAdvised = true
      onAdvice()
    }
    // Unlike a password, bytes need no slow key derivation.
    const secret = options.signaling && { secret: Uint8Array.from({ length: 32 }, (_, at) => at) }
    const keeper = await insist('open', () => tabkeeper.Keeper.open({ ...options, ...secret, onNotice }))
    keeper.addEventListener('state', ({ detail }) => {
      record({ kind: 'note', text: `${detail.state}: ${detail.reason}` })
      if (detail.state === 'lost' && state === 'woken') state = 'running'
    })
    keeper.addEventListener('ensemble', ({ detail }) => record({ kind: 'note', text: JSON.stringify(detail) }))
    await insist('create', () => keeper.create('/completions', null, { ifMissing: true }).then(() => true))
    void keeper.election('leader').lead(({ signal }) => check('leader', signal), { rejoin: true })
    void holdOwnLock(keeper)
    void insist('worker', () =>
      keeper.queue('work').worker({
        work: async (_: unknown, { id, signal, alsoCommit }) => {
          const fetched = fetch('elsewhere.html', { signal }).then(
            (response) => response.text(),
            () => undefined,
          )
          await Promise.race([fetched, untilAborted(signal)])
          alsoCommit([{ op: 'create', path: `/completions/${id}`, mode: 'persistentSequential' }])
        },
      }),
    )
    return keeper
  }

  /** Each page always has a hold, so that every disturbance meets one. */
  async function holdOwnLock(keeper: Keeper): Promise<never> {
    for (let n = 0; ; n++) {
      const hold = await insist('acquire', () => keeper.locks.acquire(`${page} ${n}`))
      await check(hold.name, hold.signal)
      await call('release', '', () => hold.release())
    }
  }

  async function addTask(keeper: Keeper): Promise<void> {
    const id = `${page}.${serial}.`
    const task = await call('add', id, () => keeper.queue('work').add('work', null, { id }))
    if (task !== null) await call('result', id, () => task.result())
  }

  /** Makes one call of each kind, and resolves when all have settled. */
  function round(): Promise<unknown> {
    const calls = opened.then((keeper) =>
      Promise.all([
        ...['shared', page].map((name) => call('count', name, () => keeper.counter(name).add(1))),
        addTask(keeper),
        call('lock', 'shared', () =>
          keeper.locks.request('shared', async (hold) => {
            void check('shared', hold.signal)
            await keeper.multi([hold.guard(), { op: 'setData', path: '/completions', data: page }])
          }),
        ),
      ]),
    )
    return track(calls)
  }

  const loading = import(library)
  const opened = open()
  let isEvening = false
  void (async () => {
    for (; !isEvening; await sleep(document.hidden ? 3000 : 700)) await round()
  })()

  return {
    loaded: async (): Promise<void> => void (await loading),
    /** Resolves when a new round and all earlier ones have ended. */
    use: async (): Promise<void> => void (await Promise.all([round(), ...pending])),
    /** Like `use`, but resolves with 'advised' when a notice asks the user to show another tab. */
    useUntilAdvised: (): Promise<'advised' | 'done'> =>
      new Promise((resolve) => {
        onAdvice = () => resolve('advised')
        if (isAdvised) onAdvice()
        void Promise.all([round(), ...pending]).then(() => resolve('done'))
      }),
    willBeStopped: (): void => stop('stopped'),
    wasStopped: (): void => wake('continued'),
    block(ms: number): void {
      blocks += 1
      if (linksNeedMainThread) stop('blocked')
      for (const end = performance.now() + ms; performance.now() < end; );
      wake('unblocked')
    },
    async giveVoteToServer(): Promise<void> {
      const keeper = await opened
      await keeper.invitation()
      for (; ; await sleep(100)) {
        const { voters, joint, devices } = await keeper.inspect()
        if (!joint && voters.every((id) => devices?.[id]?.includes('signaling server'))) return
      }
    },
    /** Ends the rounds of the last open page, and waits until it leads. */
    async finish(): Promise<void> {
      isEvening = true
      await Promise.all(pending)
      while (![...holds.values()].includes('leader')) await sleep(100)
    },
    async totals(names: readonly string[]): Promise<Totals> {
      const keeper = await opened
      await keeper.sync()
      const counters: Record<string, number> = {}
      for (const name of names) counters[name] = await keeper.counter(name).get()
      const { children } = await keeper.getChildren('/completions')
      return { counters, completions: children.map((name) => name.slice(0, -10)) }
    },
  }
}
