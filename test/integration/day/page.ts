// The application of the ordinary day. `application` runs in each page, so it can use no import.
// It only records what happens, and checks.ts decides what is allowed.
import type { FencingToken, Keeper, KeeperError, KeeperOpenOptions, LockLostError } from '../../../src/index.ts'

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
  /** The error's code, a colon, and its text. */
  readonly error?: string
  readonly outcome?: KeeperError['outcome']
  /** True if the page was visible, and has run throughout the call. */
  readonly isTimed: boolean
  /** For how many milliseconds the page stayed visible and running, from the start of the call. */
  readonly watched: number
}

/** A hold or a term. */
interface Held {
  readonly signal: AbortSignal
  readonly token: FencingToken
}

export type Observation =
  | Answer
  | { readonly kind: 'call'; readonly name: string; readonly input: string }
  /** The signal of a hold or a term has become live, or has aborted. */
  | { readonly kind: 'granted' | 'ended'; readonly name: string; readonly token: number }
  /** A hold or a term has ended, or its page has stopped running. */
  | { readonly kind: 'held'; readonly name: string; readonly since: number }
  /** A write of the number `value` to the cell `name` was acknowledged. `way` says how it was made. */
  | { readonly kind: 'updated'; readonly name: string; readonly value: number; readonly way: string }
  /** `aborted` is the loss of a hold, a term or the session. */
  | { readonly kind: 'aborted' | 'error' | 'note'; readonly text: string }

/** What a page has observed. Times are those of `Date.now()`, with a fraction for their order. */
export type Entry = Observation & { readonly page: string; readonly at: number }

/** What the ensemble holds in the evening. */
export interface Totals {
  readonly counters: Readonly<Record<string, number>>
  /** The numbers in the cells that are only updated under a lock or a term. */
  readonly cells?: Readonly<Record<string, number>>
  /** The id of each task, once for each committed completion. */
  readonly completions: readonly string[]
}

/**
 * Starts the application, and returns what the user can do with it. With `lock=no` in its address,
 * the page neither holds a lock of its own nor runs for leader.
 */
export function application({ library, options, linksNeedMainThread }: Settings) {
  const parameters = new URLSearchParams(location.search)
  const page = `${parameters.get('page')}-${crypto.randomUUID().slice(0, 4)}`
  const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
  let serial = 0
  let latest = 0
  const now = (): number => {
    latest = Math.max(Date.now(), latest + 1 / 128)
    return latest
  }
  // Only localStorage takes the last entries of a page that closes.
  const record = (what: Observation, at = now()): void =>
    localStorage.setItem(`day ${page} ${serial++}`, JSON.stringify({ page, at, ...what }))
  const complain = (...words: unknown[]): void => record({ kind: 'error', text: words.join(' ') })
  console.error = complain
  console.warn = complain
  addEventListener('error', ({ message }) => complain(message))
  addEventListener('unhandledrejection', ({ reason }) => complain('unhandled', reason, reason?.stack))

  /** Aborts when the page stops, and is replaced when it wakes. */
  let awake = new AbortController()
  /** The time since which the user no longer watches the page. Replaced when she does again. */
  let watch: { endedAt: number | null } = { endedAt: document.hidden ? 0 : null }
  /** Resolves the current wait of the user. */
  let onAdvice = (): void => undefined
  let isAdvised = false
  let isLeading = false
  /** True while the page starts no rounds by itself. */
  let isResting = false
  /** From when on the hidden page certainly knows of a link to another tab. */
  let knowsLinkAt = Number.POSITIVE_INFINITY
  const pending = new Set<Promise<unknown>>()

  function endWatch(): void {
    watch.endedAt ??= now()
  }
  function beginWatch(): void {
    if (!document.hidden && watch.endedAt !== null) watch = { endedAt: null }
  }
  function stop(text: string): void {
    record({ kind: 'note', text })
    endWatch()
    awake.abort()
  }
  function wake(text: string, at?: number): void {
    if (!awake.signal.aborted) return
    record({ kind: 'note', text }, at)
    beginWatch()
    awake = new AbortController()
    void round()
  }
  let isLeft = false
  // Firefox and WebKit abort a page's imports as soon as a navigation begins.
  if (!('onfreeze' in document)) addEventListener('beforeunload', () => stop('leaving'))
  // These two run before the library's listeners. The others run as an application's do.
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

  document.addEventListener('visibilitychange', () => {
    if (document.hidden) {
      endWatch()
      return void watchLinks()
    }
    // Chromium makes a cached page visible just before `pageshow`.
    if (isLeft) return
    record({ kind: 'note', text: 'shown' })
    beginWatch()
    void round()
  })

  function untilAborted(signal: AbortSignal): Promise<unknown> {
    return new Promise((resolve) => (signal.aborted ? resolve(null) : signal.addEventListener('abort', resolve)))
  }

  /** Records a hold or a term, and resolves when it has ended. */
  async function follow(name: string, hold: Held): Promise<void> {
    const { signal } = hold
    const token = Number(hold.token.zxid)
    const since = now()
    const end = (): void => {
      record({ kind: 'ended', name, token })
      const { loss } = signal.reason as LockLostError
      if (loss !== 'released') record({ kind: 'aborted', text: `${name}: ${loss}` })
    }
    record({ kind: 'granted', name, token })
    if (signal.aborted) end()
    else signal.addEventListener('abort', end)
    void Promise.race([signal, awake.signal].map(untilAborted)).then(() => record({ kind: 'held', name, since }))
    await untilAborted(signal)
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
    const before = watch
    const since = now()
    const answer = (outcome: Pick<Answer, 'value' | 'error' | 'outcome'>): void => {
      const watched = Math.max(0, (before.endedAt ?? now()) - since)
      record({ kind: 'answer', name, input, since, isTimed: before.endedAt === null, watched, ...outcome })
    }
    record({ kind: 'call', name, input })
    try {
      const value = await track(act())
      if (name === 'count' || name === 'open') isAdvised = false
      answer({ value: typeof value === 'number' ? value : undefined })
      return value
    } catch (error) {
      const { code, outcome } = error as KeeperError
      answer({ error: `${code}: ${error}`, outcome })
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
      if (detail.state === 'lost') record({ kind: 'aborted', text: 'session' })
    })
    keeper.addEventListener('ensemble', ({ detail }) => record({ kind: 'note', text: JSON.stringify(detail) }))
    await insist('create', () => keeper.create('/completions', null, { ifMissing: true }).then(() => true))
    if (parameters.get('lock') !== 'no') compete(keeper)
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

  let competes = false
  /** Gives the page a hold at all times, so that every disturbance meets one. Idempotent. */
  function compete(keeper: Keeper): void {
    if (competes) return
    competes = true
    const lead = async (term: Held): Promise<void> => {
      isLeading = true
      const ended = follow('leader', term)
      const value = await update(keeper, 'leader', 'lead')
      await ended
      isLeading = false
      // The next leader may have begun long ago. This write must be refused then, which is no failure.
      if (value !== null)
        write(keeper, 'leader', value + 1, 'late').catch((error) =>
          record({ kind: 'note', text: `late write: ${error}` }),
        )
    }
    void keeper.election('leader').lead(lead, { rejoin: true })
    void holdOwnLock(keeper)
  }

  async function holdOwnLock(keeper: Keeper): Promise<never> {
    for (let n = 0; ; n++) {
      const hold = await insist('acquire', () => keeper.locks.acquire(`${page} ${n}`))
      await follow(hold.name, hold)
      await call('release', '', () => hold.release())
    }
  }

  async function write(keeper: Keeper, name: string, value: number, way: string): Promise<number> {
    await keeper.cell(name).set(value)
    record({ kind: 'updated', name, value, way })
    return value
  }

  /**
   * Adds 1 to a cell by a read and a write without a guard or a version, so that only the caller's
   * hold protects it. Resolves with the new number, or with null if that is not known.
   */
  async function update(keeper: Keeper, name: string, way: string): Promise<number | null> {
    const before = await call('read', name, async () => (await keeper.cell<number>(name).get())?.value ?? 0)
    if (before === null) return null
    const written = call('update', name, () => write(keeper, name, before + 1, way))
    return way.endsWith('unawaited') ? null : written
  }

  let turn = Math.floor(Math.random() * 8)
  /** Takes turns with four ways to get a hold. Each way awaits its write only every other time. */
  function updateUnderLock(keeper: Keeper): Promise<unknown> {
    const way = (['request', 'acquire', 'useLock', 'lead'] as const)[turn % 4] ?? 'request'
    const label = turn++ % 8 < 4 ? way : `${way}, unawaited`
    const name = way === 'lead' ? 'chair' : 'shared'
    const work = async (hold: Held): Promise<void> => {
      void follow(name, hold)
      await update(keeper, name, label)
    }
    const ways = {
      request: () => keeper.locks.request(name, work),
      acquire: () => keeper.locks.acquire(name).then((hold) => work(hold).finally(hold.release)),
      useLock: async () => (await hook).underHook(keeper, name, work),
      lead: () => keeper.election(name).lead(work),
    }
    return call('lock', name, ways[way])
  }

  async function addTask(keeper: Keeper): Promise<void> {
    const id = `${page}.${serial}.`
    const task = await call('add', id, () => keeper.queue('work').add('work', null, { id }))
    if (task !== null) await call('result', id, () => task.result())
  }

  /** Makes one call of each kind, and resolves when all have settled. */
  function round(): Promise<unknown> {
    isResting = false
    const calls = opened.then((keeper) =>
      Promise.all([
        call('read', '', () => keeper.cell('cell').get()),
        ...['shared', page].map((name) => call('count', name, () => keeper.counter(name).add(1))),
        addTask(keeper),
        updateUnderLock(keeper),
      ]),
    )
    return track(calls)
  }

  function count(): Promise<unknown> {
    isResting = false
    return opened.then((keeper) => call('count', page, () => keeper.counter(page).add(1)))
  }

  /** Resolves with whether the replica has a link, and with false if it does not answer promptly. */
  function isLinked(): Promise<boolean> {
    const inspected = opened.then((keeper) => keeper.inspect())
    const hasLink = inspected.then(({ links }) => links.some(({ state }) => state === 'open'))
    return Promise.race([hasLink.catch(() => false), sleep(200).then(() => false)])
  }

  /** The page learns of a link with its worker's next tick, which may take a second. */
  async function watchLinks(): Promise<void> {
    for (const end = Date.now() + 3000; Date.now() < end && document.hidden; await sleep(200))
      if (await isLinked()) knowsLinkAt = Math.min(knowsLinkAt, Date.now() + 1100)
  }

  /** Resolves with 'advised' as soon as a notice asks the user to show another tab. */
  function untilAdvised(work: Promise<unknown>): Promise<'advised' | 'done'> {
    return new Promise((resolve) => {
      onAdvice = () => resolve('advised')
      if (isAdvised) onAdvice()
      void work.then(() => resolve('done'))
    })
  }

  const hook: Promise<typeof import('./lock-hook.ts')> = import(new URL('lock-hook.js', location.href).href)
  const loading = Promise.all([import(library), hook]).then(([loaded]) => loaded)
  const opened = open()
  let isEvening = false
  void (async () => {
    for (; !isEvening; await sleep(document.hidden ? 3000 : 700)) if (!isResting) await round()
  })()

  return {
    loaded: async (): Promise<void> => void (await loading),
    /** Resolves when a new round and all earlier ones have ended. */
    use: async (): Promise<void> => void (await Promise.all([round(), ...pending])),
    /** Like `use`, but resolves with 'advised' when a notice asks the user to show another tab. */
    useUntilAdvised: () => untilAdvised(Promise.all([round(), ...pending])),
    write: count,
    writeUntilAdvised: () => untilAdvised(count()),
    readUntilAdvised: (ms: number) => untilAdvised(sleep(ms)),
    /** Starts no more rounds until the page is shown, wakes or is used. */
    rest(): void {
      isResting = true
    },
    /** Resolves with the zxid of the last entry in the replica's log. It sends nothing to a peer. */
    lastZxid: async (): Promise<string> => (await (await opened).inspect()).zxid.last,
    compete: async (): Promise<void> => compete(await opened),
    async untilUnlinked(): Promise<void> {
      // A page whose vote is at a server is never alone, and keeps its link to the witness.
      if (options.signaling) return
      const keeper = await opened
      while ((await keeper.inspect()).links.some(({ state }) => state === 'open')) await sleep(100)
      // The page learns it with its worker's next tick.
      await sleep(500)
    },
    async willBeHidden(): Promise<void> {
      knowsLinkAt = (await isLinked()) ? Date.now() + 250 : Number.POSITIVE_INFINITY
    },
    /** `isOnly` is true if no other page is open, or will be before this one continues. */
    async willBeStopped(isOnly = false): Promise<'visible' | 'ready'> {
      // A browser stops only a page that knows that it is hidden.
      if (!document.hidden) return 'visible'
      const isAlone = !options.signaling && !(Date.now() >= knowsLinkAt && (await isLinked()))
      stop(!isAlone ? 'stopped' : isOnly ? 'stopped as the only page' : 'stopped alone')
      return 'ready'
    },
    /** `at` is when the process continued. */
    wasStopped: (at?: number): void => wake('continued', at),
    block(ms: number): void {
      record({ kind: 'note', text: document.hidden ? 'busy while hidden' : 'busy' })
      if (linksNeedMainThread) stop('blocked')
      endWatch()
      for (const end = performance.now() + ms; performance.now() < end;);
      beginWatch()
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
      compete(await opened)
      while (!isLeading) await sleep(100)
    },
    async totals(names: readonly string[]): Promise<Totals> {
      const keeper = await opened
      await keeper.sync()
      const counters: Record<string, number> = {}
      for (const name of names) counters[name] = await keeper.counter(name).get()
      const cells: Record<string, number> = {}
      for (const name of ['shared', 'chair', 'leader'])
        cells[name] = (await keeper.cell<number>(name).get())?.value ?? 0
      const { children } = await keeper.getChildren('/completions')
      return { counters, cells, completions: children.map((name) => name.slice(0, -10)) }
    },
  }
}
