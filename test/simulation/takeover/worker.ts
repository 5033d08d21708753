import { swallow } from '../../../src/base/debug.ts'
import { KeeperError } from '../../../src/base/errors.ts'
import type { ReplicaId, SessionId } from '../../../src/base/ids.ts'
import { TIMES } from '../../../src/base/limits.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import type { StateChange } from '../../../src/replica/api.ts'
import { votersOfEntry } from '../../../src/replica/bootstrap.ts'
import { ownHello } from '../../../src/replica/links/own-hello.ts'
import { Replica } from '../../../src/replica/replica.ts'
import { type AdoptedLog, Adoption } from '../../../src/replica/service/adoption.ts'
import { isOnlyReplica, SiblingWatcher } from '../../../src/replica/service/sibling-watcher.ts'
import { Takeover } from '../../../src/replica/service/takeover.ts'
import { type HeldLock, tryIdentity, tryLock, waitForLock } from '../../../src/storage/locks.ts'
import { adoptionLock, bootstrapLock } from '../../../src/storage/names.ts'
import { evictOwners, type Offer, offeredLogs, offerLog } from '../../../src/storage/revocable.ts'
import type { TxnLog } from '../../../src/storage/txn-log.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { type DiskState, moveJournal, recover, SimulatedLog } from '../disk.ts'
import type { Node } from '../node.ts'
import { type Device, ENSEMBLE, type Scene, type Tab } from './scene.ts'
import type { Client } from './web-locks.ts'

const NAME = 'takeover'
const LOOK_MS = 1000
/** How long a probe waits for its answer, in milliseconds. */
const PROBE_MS = 1000

const configOn = (disk: DiskState): Entry | null =>
  disk.entries.findLast(({ kind }) => kind === 'config') ?? disk.baseConfig

const newestConfig = (disks: readonly DiskState[]): Entry | undefined =>
  disks.flatMap((disk) => configOn(disk) ?? []).sort((a, b) => b.zxid - a.zxid)[0]

/** What the worker of a page with a keeper reports. */
export interface WorkerListener {
  started(node: Node): void
  changed(state: StateChange): void
  /** Called when the Web Lock of another page's session has become free. */
  sessionFreed(session: SessionId): void
  ended(): void
}

/**
 * One worker of a tab. The locks, the takeover, the adoption and the replicas are the product's.
 * The choice of a log and the probes are modelled.
 */
export class TabWorker implements Client {
  readonly id: string
  readonly tab: Tab
  boot = 0
  frozen = false
  readonly backlog: (() => void)[] = []
  /** The page's own replica. Null until the worker has claimed a log. */
  node: Node | null = null
  /** The logs that this worker has opened, by the incarnation with which it did. */
  readonly opened = new Map<DiskState, number>()
  readonly adopted = new Map<Replica, DiskState>()
  readonly page: WorkerListener | null
  siblings: SiblingWatcher | null = null
  readonly locks: LockManager
  readonly #scene: Scene
  readonly #device: Device

  constructor(scene: Scene, tab: Tab, id: string, page: WorkerListener | null) {
    this.page = page
    this.#scene = scene
    this.tab = tab
    this.id = id
    this.#device = tab.device
    this.locks = tab.device.locks.of(this)
    this.#start().catch((cause: unknown) => scene.breaks(cause))
  }

  readonly onstep = (): void => this.#scene.stepTaken(this.tab, 'lock')

  stop(): void {
    this.frozen = true
    this.node?.freeze()
  }

  wake(): void {
    this.frozen = false
    for (const run of this.backlog.splice(0)) this.#scene.world.after(0, this, run)
    if (this.node?.frozen) this.node.thaw()
  }

  /** Ends the worker. The writes that it has issued may still reach the disk. */
  terminate(): void {
    this.boot += 1
    if (this.node !== null) this.node.boot += 1
    this.adopted.clear()
    this.#device.locks.ended(this.id)
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#scene.world.after(ms, this, resolve))
  }

  async #start(): Promise<void> {
    const turn = await waitForLock(this.locks, bootstrapLock(NAME), undefined)
    const [disk, lock] = await this.#choose()
    const offer = await this.#open(disk, lock, 1)
    turn.release()
    // No worker can evict this one during its turn. The node raises the incarnation once more.
    this.opened.set(disk, disk.incarnation + 1)
    this.#run(disk, offer)
    this.#reportTheft(lock, this.node?.log as TxnLog)
  }

  /** Takes the best free log, as `claimReplica` does, or creates one. */
  async #choose(): Promise<[DiskState, HeldLock]> {
    const free = new Map<DiskState, HeldLock>()
    for (const disk of this.#device.disks) {
      const lock = await tryIdentity(this.locks, disk)
      if (lock !== null) free.set(disk, lock)
    }
    const newest = newestConfig([...free.keys()])
    const votes = (disk: DiskState): number =>
      Number(newest !== undefined && votersOfEntry(newest).includes(disk.replica))
    const last = (disk: DiskState): Zxid => disk.entries.at(-1)?.zxid ?? disk.base
    const [best, ...others] = [...free].sort(
      ([a], [b]) => votes(b) - votes(a) || b.currentEpoch - a.currentEpoch || last(b) - last(a),
    )
    for (const [, lock] of others) lock.release()
    if (best !== undefined) return best
    const disk = this.#scene.newDisk(this.#device)
    return [disk, (await tryIdentity(this.locks, disk)) as HeldLock]
  }

  /**
   * Fences the log after about `ms` milliseconds, and offers it unless the tab offers none.
   */
  async #open(disk: DiskState, lock: HeldLock, ms: number): Promise<Offer | null> {
    await this.#sleep(this.#scene.world.random('opening').exp(ms))
    moveJournal(disk)
    this.opened.set(disk, ++disk.incarnation)
    return this.tab.offersNoLog ? null : offerLog(this.locks, disk, lock)
  }

  /** Tells a replica of its eviction, but often seconds late. */
  #reportTheft(lock: HeldLock, log: TxnLog): void {
    void lock.stolen
      ?.then(() => this.#sleep(this.#scene.world.random('reports').pick([0, 5000])))
      .then(() => log.onlost?.(new KeeperError('StorageFailed', 'stolen')))
  }

  #run(disk: DiskState, offer: Offer | null): void {
    const scene = this.#scene
    const look = (): void => {
      adoption.look().catch(swallow())
      takeover?.look().catch((cause: unknown) => scene.breaks(cause))
    }
    const node = scene.startNode(this, disk, offer?.isOwner, (state) => {
      adoption.changed(state)
      this.page?.changed(state)
      if (!state.serving) scene.world.after(TIMES.adoptAloneAfter, node, look)
    })
    this.node = node
    const main = node.replica as Replica
    const adoption = this.#adoption(node, main)
    const takeover = offer === null ? null : this.#takeover(node, main, adoption)
    const siblings = new SiblingWatcher(this.locks, ENSEMBLE, disk.replica, {
      died: (holder) =>
        holder.kind === 'replica' ? main.peerGone(holder.replica, 'died') : this.page?.sessionFreed(holder.session),
    })
    this.siblings = siblings
    this.page?.started(node)
    void siblings.look()
    node.platform().every(LOOK_MS, () => {
      void siblings.look()
      look()
    })
  }

  #takeover(node: Node, main: Replica, adoption: Adoption): Takeover {
    const scene = this.#scene
    return new Takeover({
      peer: main.peer,
      offeredLogs: () => offeredLogs(this.locks, node.options.disk),
      isSilent: async ({ offer }) => {
        const owner = (): TabWorker | undefined =>
          scene.workers.find((one) => one.tab.device === this.#device && this.#device.locks.heldBy(one).includes(offer))
        const isMissed = scene.isAnswerMissed()
        await this.#sleep(owner()?.frozen || isMissed ? PROBE_MS : 1)
        return isMissed || owner()?.frozen === true
      },
      isBlocked: async () => false,
      untilSurveyed: () => adoption.untilSurveyed(),
      reportBlocked: () => adoption.reportBlocked(),
      evict: (logs) => evictOwners(this.locks, NAME, logs),
      restart: () => {
        scene.count('evicted')
        this.#restart(main)
      },
    })
  }

  #restart(main: Replica): void {
    this.tab.continuesWait = true
    void main.abandon()
  }

  #adoption(node: Node, main: Replica): Adoption {
    const { disk, browser, voters } = node.options
    const { disks, locks } = this.#device
    const platform = node.platform()
    const isFree = ({ replica }: DiskState): boolean =>
      !this.#scene.workers.some((one) => locks.heldBy(one).some((name) => name.endsWith(`:${replica}:claim`)))
    const { continuesWait } = this.tab
    this.tab.continuesWait = false
    return new Adoption({
      continuesWait,
      hello: ownHello(disk, browser),
      main,
      locks: this.locks,
      now: platform.now,
      acquireRight: () => tryLock(this.locks, adoptionLock(ENSEMBLE)),
      claim: (id) => this.#claim(node, id),
      storedReplicas: async () => disks.map(({ replica }) => replica),
      newerVoters: async (after) => {
        const newest = newestConfig(disks.filter(isFree))
        return newest !== undefined && newest.zxid > after ? votersOfEntry(newest) : []
      },
      isAlone: () => isOnlyReplica(this.locks, NAME, disk),
      make: ({ log, recovered }, listener) => {
        const source = disks.find(({ replica: id }) => id === recovered.replica) as DiskState
        const server = this.#scene.checkedServer(source, () => replica.peer)
        const replica: Replica = new Replica({
          log,
          recovered,
          server,
          platform,
          listener,
          browser,
          voters,
          adopted: true,
        })
        this.adopted.set(replica, source)
        this.#scene.count('adopted')
        return replica
      },
      restart: () => this.#restart(main),
      leading: () => undefined,
      notLeading: () => undefined,
      notice: () => undefined,
    })
  }

  async #claim(node: Node, id: ReplicaId): Promise<AdoptedLog | null> {
    const disk = this.#device.disks.find(({ replica }) => replica === id)
    const lock = disk && (await tryIdentity(this.locks, disk))
    if (!disk || !lock) return null
    const offer = await this.#open(disk, lock, 20)
    const release = async (): Promise<void> => {
      lock.release()
      offer?.release()
    }
    if (disk.incarnation !== this.opened.get(disk)) return release().then(() => null)
    const { world, diskFaults, onWrite } = node.options
    const log = new SimulatedLog(world, node, disk, diskFaults, onWrite)
    this.#reportTheft(lock, log)
    return { log: Object.assign(log, offer && { isOwner: offer.isOwner }), recovered: recover(disk), release }
  }
}
