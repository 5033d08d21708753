// A signaling server and keepers in Node, each behind a network connection that a test can cut.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import type { Keeper, KeeperOpenOptions } from '../../../src/index.ts'
import { type NodeHostOptions, SignalServer } from '../../../src/node/index.ts'
import { Relay } from '../../browser/relay.ts'
import { closedLater, device, folder } from './node-devices.ts'

type ServerOptions = Partial<Parameters<typeof SignalServer.start>[0]>

export const HERE = { host: '127.0.0.1', port: 0 }
export const SECRET: Uint8Array = new Uint8Array(32).fill(7)

/** A signaling server that can be stopped, and started again at the same address. */
export class Server {
  /** The folder of the stored logs. */
  readonly keep: string = join(folder(), 'kept')
  port = 0
  #running: SignalServer | null = null

  /** Starts a server that stores no logs. */
  static async start(options: ServerOptions = {}): Promise<Server> {
    const server = new Server()
    await server.#listen(options)
    return server
  }

  static async startStoring(options: ServerOptions = {}): Promise<Server> {
    const server = new Server()
    await server.#listen({ keep: server.keep, firstStart: true, ...options })
    return server
  }

  private constructor() {
    onTestFinished(() => this.stop())
  }

  get url(): string {
    return `ws://${HERE.host}:${this.port}/`
  }

  get health(): SignalServer['health'] {
    if (this.#running === null) throw new Error('The signaling server is stopped.')
    return this.#running.health
  }

  async stop(): Promise<void> {
    await this.#running?.close()
    this.#running = null
  }

  /** Starts the stopped server with what its folder holds. */
  resume(): Promise<void> {
    return this.#listen({ keep: this.keep })
  }

  async loseFolder(): Promise<void> {
    await this.stop()
    rmSync(this.keep, { recursive: true })
    await this.#listen({ keep: this.keep, firstStart: true })
  }

  async #listen(options: ServerOptions): Promise<void> {
    this.#running = await SignalServer.start({
      listen: { ...HERE, port: this.port },
      founding: { youth: 0 },
      ...options,
    })
    this.port = this.#running.address.port
  }
}

/** A device with a folder of its own. Its keeper can be opened again after a crash. */
export class Device {
  /** The notices of all its keepers, each as its code and its message. */
  readonly notices: string[] = []
  readonly network: Relay
  readonly #host: NodeHostOptions

  static async at(server: Server, host: NodeHostOptions = {}): Promise<Device> {
    return new Device(closedLater(await Relay.to(server.port)), host)
  }

  private constructor(network: Relay, host: NodeHostOptions) {
    this.network = network
    this.#host = { data: folder(), ...host }
  }

  open(options: Partial<KeeperOpenOptions> = {}): Promise<Keeper> {
    this.network.mode = 'pass'
    const onNotice: KeeperOpenOptions['onNotice'] = ({ code, message }) => void this.notices.push(`${code}: ${message}`)
    return device({ signaling: [this.network.url], secret: SECRET, onNotice, ...options }, this.#host)
  }

  /** Cuts the device off from the server. Without WebRTC, no goodbye reaches anybody afterwards. */
  disconnect(): void {
    this.network.mode = 'refuse'
    this.network.reset()
  }
}

export async function childrenOf(keeper: Keeper, path: string): Promise<readonly string[]> {
  await keeper.sync(path)
  return (await keeper.getChildren(path)).children
}

/** Creates a node, and retries while the keeper has no connection or no session. */
export async function write(keeper: Keeper, path: string): Promise<void> {
  await expect.poll(() => keeper.create(path, '', { ifMissing: true }).then(() => 'written', String)).toBe('written')
}

/** Waits until all keepers have the same leader, and this number of voters. */
export async function settled(keepers: readonly Keeper[], voters: number): Promise<void> {
  const view = async (): Promise<unknown> => {
    const all = await Promise.all(keepers.map((keeper) => keeper.inspect()))
    const leaders = new Set(all.map(({ leader }) => leader))
    return { agree: leaders.size === 1 && !leaders.has(null), voters: all.map((one) => one.voters.length) }
  }
  await expect.poll(view).toEqual({ agree: true, voters: keepers.map(() => voters) })
}
