import type { Owner, World } from '../world.ts'

interface Request {
  readonly client: Client
  readonly name: string
  readonly mode: LockMode
  grant(): void
  rob(): void
}

/** A worker, as the lock manager sees it. */
export interface Client extends Owner {
  readonly id: string
  /** Called whenever a message of this worker has reached the manager. */
  onstep(): void
}

/**
 * The Web Locks of one browser, by the specification's algorithms. They live in another process, so
 * a stopped worker is still granted locks, and learns of grants and thefts only when it runs again.
 */
export class SimulatedLocks {
  /** Called before a worker loses a lock by a steal. */
  onsteal: (name: string, victim: Client, mode: LockMode) => void = () => undefined
  readonly #world: World
  #held: Request[] = []
  #queue: Request[] = []

  constructor(world: World) {
    this.#world = world
  }

  /** Returns the names of the locks that this worker holds exclusively. */
  heldBy(client: Client): string[] {
    return this.#held.filter((one) => one.client === client && one.mode === 'exclusive').map(({ name }) => name)
  }

  /** Releases the locks of a worker that has ended. */
  ended(id: string): void {
    this.#held = this.#held.filter((one) => one.client.id !== id)
    this.#queue = this.#queue.filter((one) => one.client.id !== id)
    this.#grant()
  }

  /** Returns a worker's `navigator.locks`. */
  of(client: Client): LockManager {
    const { boot } = client
    const toManager = this.#pipe(null)
    const answer = this.#pipe(client)
    const ask = (act: () => void): void =>
      toManager(() => {
        if (client.boot !== boot) return
        act()
        client.onstep()
      })
    const list = (locks: readonly Request[]): LockInfo[] =>
      locks.map(({ name, mode, client: { id } }) => ({ name, mode, clientId: id }))
    const query = (): Promise<LockManagerSnapshot> =>
      new Promise((resolve) =>
        ask(() => {
          const state = { held: list(this.#held), pending: list(this.#queue) }
          answer(() => resolve(state))
        }),
      )
    const request = (name: string, options: LockOptions, use: (lock: object | null) => unknown): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const { mode = 'exclusive', signal } = options
        const end = (): void => ask(() => this.#drop(wanted))
        let isGranted = false
        const run = (): void => {
          if (signal?.aborted) return
          isGranted = true
          Promise.resolve(use({ name })).finally(end).then(resolve, reject)
        }
        const wanted: Request = {
          ...{ client, name, mode },
          grant: () => answer(run),
          rob: () => answer(() => reject(new DOMException('stolen', 'AbortError'))),
        }
        const cancel = (): void => {
          if (isGranted) return
          end()
          reject(signal?.reason)
        }
        signal?.addEventListener('abort', cancel)
        // The signal may depend on one that outlives the run.
        if (signal) this.#world.atEnd.push(() => signal.removeEventListener('abort', cancel))
        ask(() => {
          const isTaken = this.#queue.some((one) => one.name === name) || this.#conflicts(wanted)
          if (options.ifAvailable && isTaken) return answer(() => resolve(use(null)))
          if (options.steal) this.#steal(wanted)
          else this.#queue.push(wanted)
          this.#grant()
        })
      })
    return { query, request } as LockManager
  }

  /** Returns a function that delivers messages in their order. Some take long. */
  #pipe(receiver: Owner | null): (act: () => void) => void {
    const world = this.#world
    const waiting: (() => void)[] = []
    let lastAt = 0
    return (act) => {
      const random = world.random('locks')
      lastAt = Math.max(lastAt, world.now + (random.is(0.01) ? random.int(10, 300) : random.int(0, 1)))
      waiting.push(act)
      world.at(lastAt, receiver, () => waiting.shift()?.())
    }
  }

  #conflicts({ name, mode }: Request): boolean {
    return this.#held.some((one) => one.name === name && (mode === 'exclusive' || one.mode === 'exclusive'))
  }

  #steal(thief: Request): void {
    for (const victim of this.#held.filter(({ name }) => name === thief.name)) {
      if (victim.client !== thief.client) this.onsteal(victim.name, victim.client, victim.mode)
      victim.rob()
    }
    this.#held = this.#held.filter(({ name }) => name !== thief.name)
    this.#queue.unshift(thief)
  }

  #drop(request: Request): void {
    this.#held = this.#held.filter((one) => one !== request)
    this.#queue = this.#queue.filter((one) => one !== request)
    this.#grant()
  }

  #grant(): void {
    const blocked = new Set<string>()
    this.#queue = this.#queue.filter((request) => {
      if (this.#conflicts(request)) blocked.add(request.name)
      if (blocked.has(request.name)) return true
      this.#held.push(request)
      request.grant()
      return false
    })
  }
}
