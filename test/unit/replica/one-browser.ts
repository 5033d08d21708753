import { type ErrorCode, KeeperError } from '../../../src/base/errors.ts'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { TIMES } from '../../../src/base/limits.ts'
import type { Client } from '../../../src/client/client.ts'
import { votersOfEntry } from '../../../src/replica/bootstrap.ts'
import { Replica } from '../../../src/replica/replica.ts'
import { type AdoptedLog, Adoption } from '../../../src/replica/service/adoption.ts'
import { after } from '../../../src/replica/service/worker-platform.ts'
import { Server } from '../../../src/sessions/server.ts'
import { claimLock } from '../../../src/storage/names.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { type MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { clientOf, helloOf, linkAll, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

const LOOK_MS = 1000
/** In the set of held locks: the right to adopt replicas. */
const ADOPTION_RIGHT = -1

/**
 * The tab that is opened after all tabs of a browser have died: its replica, and the adoption of
 * the other replicas.
 */
export class LastTab {
  readonly id: ReplicaId
  readonly browser = 'the browser'
  readonly disk: MemoryDisk
  readonly links: ByteChannel[] = []
  readonly replica: Replica
  readonly adoption: Adoption
  /**
   * The claims in their order, such as `2`, and their results: `2 taken`, `2 held`, `2 unreadable`,
   * `2 released`.
   */
  readonly claims: string[] = []
  /** Is no other replica of this browser running, by the locks? */
  isAlone = false
  /** Replicas whose logs are in another browser. */
  readonly elsewhere = new Set<number>()
  /** Replicas whose tabs are frozen, and hold their locks. */
  readonly frozen = new Set<number>()
  /** Replicas whose logs cannot be read, and the error code. */
  readonly unreadable = new Map<number, ErrorCode>()
  /** Replicas whose logs can be read, but not used to start a replica. */
  readonly unusable = new Set<number>()
  /** Replicas whose logs refuse writes, as if another worker had claimed them just afterwards. */
  readonly failing = new Set<number>()
  readonly adopted = new Map<number, Replica>()
  /** Does the replica report its state to the adoption? */
  reportsState = true
  /** Claims wait for this promise. */
  delay: Promise<void> = Promise.resolve()
  /** Reading the free logs waits for this promise. */
  surveyDelay: Promise<void> = Promise.resolve()
  /** How long a claim then takes to read the log, in milliseconds. */
  readingTime = 0
  /** The adopted replica that has the task dispatcher. */
  dispatching: Replica | null = null
  readonly notices: string[] = []
  /** How many of `notices` preceded the core's general one, or null if there was none. */
  noticesBeforeGeneral: number | null = null
  /** How often the free logs were read, and how often the page was asked to restart. */
  surveys = 0
  restarts = 0
  readonly #time: VirtualTime

  /** `held`: the identities that workers of this browser run. */
  constructor(
    time: VirtualTime,
    id: number,
    disks: readonly MemoryDisk[],
    held = new Set<number>(),
    { continuesWait = false } = {},
  ) {
    this.#time = time
    const diskOf = (of: number): MemoryDisk => {
      const disk = disks.find(({ replica }) => replica === of)
      if (disk === undefined) throw new Error(`no disk of ${of}`)
      return disk
    }
    const platform = time.platform()
    this.id = id as ReplicaId
    this.disk = diskOf(id)
    const log = new MemoryTxnLog(this.disk)
    const recovered = log.recover()
    const common = { platform, browser: 'the browser', voters: 3 } as const
    this.replica = new Replica({
      ...common,
      log,
      recovered,
      server: new Server(),
      listener: {
        changed: (state) => {
          if (!this.reportsState) return
          this.adoption.changed(state)
          if (state.serving) return
          const stop = platform.every(TIMES.adoptAloneAfter, () => {
            stop()
            this.#look()
          })
        },
        leading: () => undefined,
        notLeading: () => undefined,
        notice: () => {
          this.noticesBeforeGeneral = this.notices.length
        },
        ended: () => undefined,
      },
    })
    this.adoption = new Adoption({
      hello: helloOf(this.id, recovered.incarnation, this.browser),
      main: this.replica,
      continuesWait,
      locks: {
        query: async () => ({
          held: [...this.frozen].map((replica) => {
            const identity = { ensemble: recovered.ensemble, replica: replica as ReplicaId }
            const name = claimLock(identity)
            return { name, clientId: `worker ${replica}` }
          }),
        }),
      },
      now: () => platform.now(),
      acquireRight: async () => {
        if (held.has(ADOPTION_RIGHT)) return null
        held.add(ADOPTION_RIGHT)
        return { release: () => void held.delete(ADOPTION_RIGHT) }
      },
      claim: async (orphan): Promise<AdoptedLog | null> => {
        this.claims.push(`${orphan}`)
        if (this.frozen.has(orphan) || held.has(orphan)) {
          this.claims.push(`${orphan} held`)
          return null
        }
        // As in the product, the lock is taken first, and the log is opened afterwards, which takes
        // a while.
        held.add(orphan)
        await this.delay
        if (this.readingTime > 0) await new Promise<void>((resolve) => after(platform, this.readingTime, resolve))
        const why = this.unreadable.get(orphan)
        if (why !== undefined) {
          held.delete(orphan)
          this.claims.push(`${orphan} unreadable`)
          throw new KeeperError(why)
        }
        this.claims.push(`${orphan} taken`)
        const disk = diskOf(orphan)
        const log = new MemoryTxnLog(disk)
        if (this.failing.has(orphan)) disk.incarnation++
        const release = async (): Promise<void> => {
          held.delete(orphan)
          this.claims.push(`${orphan} released`)
        }
        return { log, recovered: log.recover(), release }
      },
      storedReplicas: async () => disks.map(({ replica }) => replica).filter((one) => !this.elsewhere.has(one)),
      newerVoters: async (known) => {
        this.surveys += 1
        await this.surveyDelay
        const free = disks.filter(({ replica }) => ![this.frozen, held, this.elsewhere].some((set) => set.has(replica)))
        const configs = free.flatMap(({ entries }) =>
          entries.filter(({ kind, zxid }) => kind === 'config' && zxid > known),
        )
        const [newest] = configs.sort((a, b) => b.zxid - a.zxid)
        return newest === undefined ? [] : votersOfEntry(newest)
      },
      restart: () => {
        this.restarts += 1
      },
      leading: (replica) => {
        this.dispatching = replica
      },
      notLeading: (replica) => {
        if (this.dispatching === replica) this.dispatching = null
      },
      notice: (message) => void this.notices.push(message),
      isAlone: async () => this.isAlone,
      make: (orphan, listener) => {
        if (this.unusable.has(orphan.recovered.replica)) throw new Error('a tree that cannot be read')
        const replica = new Replica({ ...common, ...orphan, server: new Server(), listener, adopted: true })
        this.adopted.set(orphan.recovered.replica, replica)
        return replica
      },
    })
    this.replica.start()
    platform.every(LOOK_MS, () => this.#look())
  }

  /** Looks for votes as the worker's service does. */
  #look(): void {
    this.adoption.look().catch((error: KeeperError) => this.replica.outdated(error))
  }

  client(): Client {
    return clientOf(this, this.#time)
  }

  /** How often `what` is among the claims and results. */
  countOf(what: string): number {
    return this.claims.filter((one) => one === what).length
  }
}

/**
 * Ends tabs as a power cut does: they send nothing more, and a worker that opens their logs ends
 * them for good.
 */
export function die(...tabs: readonly Tab[]): void {
  for (const { links } of tabs) for (const link of links.splice(0)) link.close('its browser was killed')
}

export async function allVoters(time: VirtualTime, count: 3 | 5): Promise<Tab[]> {
  const tabs = Array.from({ length: count }, (_, i) => new Tab(time, i + 1, { voters: count }))
  await linkAll(tabs)
  const voters = async () => (await tabs[0]?.replica.inspect())?.voters.length
  for (let left = 100; (await voters()) !== count; left--) {
    if (left === 0) throw new Error('the other tabs got no votes')
    await time.advance(100)
  }
  return tabs
}

/** Three voters. `/both` is in all logs, `/late` only in those of 1 and 2. Then all three die. */
export async function threeDead() {
  const time = new VirtualTime()
  const tabs = (await allVoters(time, 3)) as [Tab, Tab, Tab]
  const client = tabs[0].client()
  await during(time, client.create('/both', 'x'))
  await time.advance(300)
  const [, , third] = tabs
  die(third)
  await during(time, client.create('/late', 'y'))
  die(...tabs)
  return { time, tabs, disks: tabs.map(({ disk }) => disk) }
}
