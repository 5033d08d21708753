/*
 * A pool of devices in virtual time. Each has one tab with the product's replica, links, choice of
 * links, dispatcher and task queue. Any two devices, and the signaling server, are one round trip
 * apart, and a disk takes 1 ms. The library's own CPU time, loss and congestion control are not
 * modelled.
 */
import type { EnsembleId, LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { Client } from '../../../src/client/client.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { FileHost } from '../../../src/files/host.ts'
import { FILES } from '../../../src/files/records.ts'
import type { FileStore } from '../../../src/files/store.ts'
import { Dialing, type MeshOrder } from '../../../src/mesh/dialing.ts'
import { statusOf } from '../../../src/mesh/partners.ts'
import type { Platform, StateChange } from '../../../src/replica/api.ts'
import { bootstrapLog } from '../../../src/replica/bootstrap.ts'
import { ownHello } from '../../../src/replica/links/own-hello.ts'
import { Replica } from '../../../src/replica/replica.ts'
import { nextRecord } from '../../../src/replica/server-log/server-log-sync.ts'
import { Witness } from '../../../src/replica/server-log/witness.ts'
import { Server } from '../../../src/sessions/server.ts'
import { LeadersDispatcher } from '../../../src/task-dispatcher/leaders-dispatcher.ts'
import { recordOfLease } from '../../../src/task-model/path-owners.ts'
import type { TaskQueueContext } from '../../../src/tasks/extras.ts'
import { LOADED_EXTRAS } from '../../../src/testing/loaded-extras.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import { rtcByteChannel } from '../../../src/transport/rtc-byte-channel.ts'
import { MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { MemoryLocks } from '../../unit/storage/locks.ts'
import { World } from '../world.ts'
import { Device, dataChannel } from './device.ts'
import { hashOfZeros, storeOfZeros } from './zero-files.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId
const DISK_MS = 1

/** What distinguishes one device from the others. */
export interface DeviceKit {
  /** The speed of its line in both directions. */
  readonly mbit?: number
  /** The speed of its downlink, if that differs. */
  readonly mbitDown?: number
  /** True for an always-on member in Node. */
  readonly lasting?: boolean
  readonly store?: FileStore
}

export interface PoolShape {
  /** One for each of the first devices. */
  readonly kits?: readonly DeviceKit[]
  readonly devices: number
  /** Milliseconds. */
  readonly roundTrip: number
  readonly voteAtServer?: boolean
  /** Of each uplink. Default 1000. */
  readonly mbit?: number
  readonly hasFiles?: boolean
}

export class VirtualPool {
  readonly world = new World(1, false)
  readonly tabs: VirtualTab[] = []
  readonly shape: PoolShape
  links = 0

  private constructor(shape: PoolShape) {
    this.shape = shape
  }

  /** Devices join one after the other. The first one leads. */
  static async open(shape: PoolShape): Promise<VirtualPool> {
    const pool = new VirtualPool(shape)
    const { world, tabs } = pool
    const first = new VirtualTab(pool)
    await world.run(500)
    if (shape.voteAtServer) first.moveVoteToServer()
    while (tabs.length < shape.devices) {
      new VirtualTab(pool)
      await world.run(world.now + Math.min(400, 3000 / shape.devices) * (0.5 + world.random('joins').real()))
    }
    await world.run(120_000, () => tabs.every(({ state }) => state?.serving))
    await world.run(world.now + 1500 + 12 * shape.roundTrip)
    const pagesVote = first.state?.electorate.some((id) => id <= tabs.length)
    if (
      first.state?.role !== 'leading' ||
      !tabs.every(({ state }) => state?.serving) ||
      pagesVote === !!shape.voteAtServer
    ) {
      throw new Error('The pool has not taken the expected shape.')
    }
    return pool
  }

  /** Lets time pass until the promise is settled. Throws after ten minutes of virtual time. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    promise.then(settle, settle)
    await this.world.run(this.world.now + 600_000, () => isSettled)
    if (!isSettled) throw new Error('The pool is stuck.')
    return promise
  }
}

export class VirtualTab {
  readonly device: Device
  state: StateChange | null = null
  readonly #pool: VirtualPool
  readonly #id: ReplicaId
  readonly #server = new Server({ nodeToBringWith: recordOfLease })
  readonly #host: Omit<TaskQueueContext, 'client'>
  readonly #platform: Platform
  readonly #replica: Replica
  readonly #dialing: Dialing
  readonly #files: FileHost
  readonly #closers = new Map<string, (reason: string) => void>()

  /** Adds a device with this tab to the pool. */
  constructor(pool: VirtualPool) {
    const { world, tabs, shape } = pool
    const id = tabs.push(this) as ReplicaId
    const kit = shape.kits?.[id - 1] ?? {}
    const { mbit, mbitDown = mbit, lasting = false, store = storeOfZeros() } = kit
    const device = new Device(world, mbit ?? shape.mbit ?? 1000, mbitDown)
    const random = world.random('tabs')
    const now = (): number => world.now
    const wall = (): number => 1_800_000_000_000 + Math.floor(world.now)
    const soon = (act: () => void): void => void device.after(0, act)
    const every = (ms: number, tick: () => void): (() => void) => {
      const fire = (): void => {
        cancel = device.after(ms, fire)
        tick()
      }
      let cancel = device.after(ms, fire)
      return () => cancel()
    }
    this.#pool = pool
    this.#id = id
    this.device = device
    this.#platform = { now, wall, every, soon, entropy: (length) => random.bytes(length) }
    const clock = { now, after: device.after }
    this.#host = {
      clock,
      wallTime: wall,
      nextTurn: soon,
      extras: LOADED_EXTRAS,
      random: (into) => into.set(random.bytes(into.length)),
    }
    this.#dialing = new Dialing(id, () => random.real())
    const log = new MemoryTxnLog(new MemoryDisk(ENSEMBLE, id, id === 1 ? bootstrapLog(ENSEMBLE, id) : []))
    const write = log.write.bind(log)
    log.write = (...batch) => new Promise((resolve) => device.after(DISK_MS, () => resolve(write(...batch))))
    const dispatcher = new LeadersDispatcher(this.#host)
    const tick = (): void => this.#carryOut(this.#dialing.ticked(world.now))
    this.#replica = new Replica({
      log,
      recovered: log.recover(),
      server: this.#server,
      platform: this.#platform,
      browser: `b${id}`,
      voters: 3,
      listener: {
        changed: (state) => {
          this.state = state
          this.#dialing.statusChanged(statusOf(id, state), world.now)
          tick()
        },
        leading: () => dispatcher.start(this.#replica),
        notLeading: () => dispatcher.stop(),
        notice: () => {},
        ended: () => {},
      },
    })
    this.#replica.start()
    every(250, tick)
    const locks = new MemoryLocks()
    this.#files = new FileHost({
      ...this.#host,
      store: async () => store,
      browser: `b${id}`,
      replica: id,
      lasting,
      session: () => this.connect().client,
      applied: () => this.#replica.peer.committed,
      exclusive: (name, signal, act) => locks.request(name, { signal }, act),
      hash: hashOfZeros,
      blame: (_, reason) => console.error(reason),
      need: (peers) => {
        this.#dialing.needAlso(peers)
        tick()
      },
    })
    if (shape.hasFiles) every(1000, () => this.#server.nodeAt(FILES) !== null && this.#files.startMaintenance())
  }

  /** Opens a session of the tab's page. */
  connect(): TaskQueueContext {
    const connect = async () => {
      const [near, far] = memoryPipe()
      if (!this.#replica.clientConnected(far, { from: 'page', address: '' })) throw new Error('It does not serve.')
      return near
    }
    const random = (): number => this.#pool.world.random('clients').real()
    const client = Client.connect(connect, { clock: this.#host.clock, random, keptByHost: true })
    return { ...this.#host, client, files: this.#files }
  }

  /** The server answers each of the witness's writes after a round trip, with four in flight. */
  moveVoteToServer(): void {
    const [main, server, platform] = [this.#replica, this.#server, this.#platform]
    const witness = new Witness({ ensemble: ENSEMBLE, main, server, browser: `b${this.#id}`, platform })
    platform.every(250, () => witness.look())
    witness.start(nextRecord(main.peer, server, ENSEMBLE, null)?.end ?? null)
    const answerWrites = async (): Promise<void> => {
      const inFlight: Promise<unknown>[] = []
      for (let write = await witness.next(0); write !== null; write = await witness.next(0)) {
        const { number } = write
        const stored = new Promise<void>((resolve) => this.device.after(this.#pool.shape.roundTrip + DISK_MS, resolve))
        if (inFlight.push(stored.then(() => witness.heard(0, number))) === 4) await inFlight.shift()
      }
    }
    void answerWrites()
  }

  #carryOut(orders: readonly MeshOrder[]): void {
    const { world, tabs, shape } = this.#pool
    // A signal travels to the server, and from there to the other device.
    const signal = (id: number, deliver: (dialing: Dialing) => readonly MeshOrder[]): void => {
      const to = tabs[id - 1]
      if (to !== undefined && to !== this) to.device.after(shape.roundTrip, () => to.#carryOut(deliver(to.#dialing)))
    }
    const { role } = this.#dialing
    const announce = (id: number, asks: boolean, calls: boolean): void =>
      signal(id, (dialing) =>
        dialing.announced(this.#id, 1, world.now, { stands: role, wantsAnswer: asks, wantsDial: calls }),
      )
    for (const order of orders) {
      if (order.kind === 'announce') for (const tab of tabs) announce(tab.#id, true, false)
      else if (order.kind === 'answer' || order.kind === 'askToDial') announce(order.to, false, order.kind !== 'answer')
      else if (order.kind === 'full') signal(order.to, (dialing) => dialing.refused(this.#id, world.now))
      else if (order.kind === 'close') this.#closers.get(`${order.peer} ${order.attempt}`)?.(order.reason)
      else if (order.kind === 'dial') signal(order.peer, (to) => to.stepArrived(this.#id, 1, order.attempt, world.now))
      // The answer, ICE, DTLS and SCTP take about five round trips.
      else
        this.device.after(50 + 5 * shape.roundTrip, () => this.#link(tabs[order.peer - 1] as VirtualTab, order.attempt))
    }
  }

  #link(other: VirtualTab, attempt: number): void {
    if (!this.#dialing.current(other.#id, attempt) || !other.#dialing.current(this.#id, attempt)) return
    const open = (isForFiles: boolean) =>
      dataChannel(this.device, other.device, this.#pool.shape.roundTrip / 2, isForFiles)
    const [control, bulk, files] = [open(false), open(false), open(true)]
    void this.#shakeHands(other.#id, attempt, [control[0], bulk[0], files[0]])
    void other.#shakeHands(this.#id, attempt, [control[1], bulk[1], files[1]])
  }

  async #shakeHands(peer: ReplicaId, attempt: number, ends: readonly RTCDataChannel[]): Promise<void> {
    const { world } = this.#pool
    const [control, bulk, files] = ends.map(rtcByteChannel) as [ByteChannel, ByteChannel, ByteChannel]
    const hello = ownHello({ ensemble: ENSEMBLE, replica: this.#id, incarnation: 1 }, `b${this.#id}`)
    const closed = (): void => this.#dialing.closed(peer, attempt, false, world.now)
    this.#closers.set(`${peer} ${attempt}`, (reason) => control.close(reason))
    const options = { linkId: ++this.#pool.links as LinkId, bulk, further: { files } }
    const link = await openPeerLink(control, { ...hello, files: true }, options).catch(closed)
    if (link === undefined) return
    this.#dialing.opened(peer, attempt, world.now)
    this.#replica.linkOpened(link)
    this.#files.linkOpened(files, { replica: peer, browser: `b${peer}` })
    const { onclose } = control
    control.onclose = (reason) => {
      closed()
      onclose?.(reason)
    }
  }
}
