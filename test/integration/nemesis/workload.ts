// What each page does during a run. `install` runs in the page, so it can use no import.
import type { KeeperOpenOptions } from '../../../src/index.ts'

/** An error as a page reports it. `outcome` is `not-applied` if the library promises that. */
export interface Failure {
  readonly code: string
  readonly outcome?: string | undefined
}

/** Everything that the run has written, as one page reads it. Lists are in the order of creation. */
export interface Dump {
  readonly appended: readonly string[]
  readonly register: Register
  /** For each change under the lock: its id, and the number that it has read. */
  readonly guarded: readonly (readonly [string, number])[]
  /** The id of each task whose completion was committed. */
  readonly effects: readonly string[]
}

export interface Register {
  readonly version: number
  readonly value: string
}

export type Operations = Awaited<ReturnType<typeof install>>

declare global {
  interface Window {
    operations: Operations
  }
}

/** Opens the keeper, starts a task worker, and defines the operations. */
export async function install(options: KeeperOpenOptions) {
  const { Keeper, textOf } = window.tabkeeper
  const connections: RTCPeerConnection[] = []
  window.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(configuration?: RTCConfiguration) {
      super(configuration)
      connections.push(this)
    }
  }
  const keeper = await Keeper.open({ ...options, onNotice: ({ code, message }) => console.log(`${code}: ${message}`) })
  const queue = keeper.queue('work')
  const sequential = { mode: 'persistentSequential' } as const

  /** Repeats an idempotent step that a lost session has interrupted. */
  async function repeating<T>(step: () => Promise<T>): Promise<T> {
    for (;;)
      try {
        return await step()
      } catch (error) {
        if (!['SessionExpired', 'ConnectionLoss'].includes((error as Failure).code)) throw error
        await new Promise((resolve) => setTimeout(resolve, 200))
      }
  }

  async function valuesBelow(path: string): Promise<string[]> {
    const { children } = await keeper.getChildren(path)
    return Promise.all(children.toSorted().map(async (name) => textOf(await keeper.getData(`${path}/${name}`))))
  }

  async function read(): Promise<Register> {
    await keeper.sync()
    const node = await keeper.getData('/register')
    return { version: node.stat.version, value: textOf(node) }
  }

  for (const path of ['/appended', '/register', '/guarded', '/count', '/effects', '/large'])
    await repeating(() => keeper.create(path, '0', { ifMissing: true }))
  await repeating(() => queue.configure({ keep: 100_000 }))
  await repeating(() =>
    queue.worker({
      work: async (ms: number, context) => {
        await new Promise((resolve) => setTimeout(resolve, ms))
        context.alsoCommit([{ op: 'create', path: '/effects/n', data: context.id, ...sequential }])
      },
    }),
  )

  const operations = {
    read,
    /** Resolves with its place in the list. */
    append: async (id: string) => Number((await keeper.create('/appended/n', id, sequential)).path.slice(-10)),
    swap: async ({ version, value }: Register) => void (await keeper.setData('/register', value, { version })),
    /** The change has no version, so only the lock keeps two pages from reading the same number. */
    guarded: (id: string) =>
      keeper.locks.request('lock', async () => {
        await keeper.sync()
        const count = Number(textOf(await keeper.getData('/count')))
        await keeper.multi([
          { op: 'setData', path: '/count', data: `${count + 1}` },
          { op: 'create', path: '/guarded/n', data: JSON.stringify([id, count]), ...sequential },
        ])
      }),
    task: async (id: string) => void (await queue.add('work', Math.random() * 300, { id, maxCrashes: 1000 })),
    large: async (bytes: number) => void (await keeper.setData('/large', new Uint8Array(bytes))),
    disconnect: async () => {
      for (const connection of connections.splice(0)) connection.close()
    },
    probe: async () => void (await repeating(() => keeper.setData('/large', ''))),
    /** Resolves with whether this page leads, and whether the server has the only vote. */
    state: async () => {
      const { role, voters, joint, devices } = await keeper.inspect()
      const atServer = !joint && voters.every((id) => devices?.[id]?.includes('signaling server'))
      return { leads: role === 'leading', atServer }
    },
    dump: (): Promise<Dump> =>
      repeating(async () => ({
        register: await read(),
        appended: await valuesBelow('/appended'),
        guarded: (await valuesBelow('/guarded')).map((text) => JSON.parse(text)),
        effects: await valuesBelow('/effects'),
      })),
  }
  window.operations = operations
  return operations
}
