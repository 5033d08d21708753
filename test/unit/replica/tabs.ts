import { VERSION } from '../../../src/base/build.ts'
import type { EnsembleId, LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { Client } from '../../../src/client/client.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { ownHello } from '../../../src/replica/links/own-hello.ts'
import { Replica } from '../../../src/replica/replica.ts'
import type { SnapshotProgress } from '../../../src/replica/snapshot-progress.ts'
import { Server } from '../../../src/sessions/server.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import type { Hello } from '../../../src/transport/peer-link.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'
import { MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { VirtualTime } from './virtual-time.ts'

export const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId

/** One tab. Its disk outlives its replicas. */
export class Tab {
  readonly id: ReplicaId
  readonly browser: string
  readonly disk: MemoryDisk
  readonly notices: string[] = []
  /** The progress of snapshots that the replica receives. */
  readonly progress: SnapshotProgress[] = []
  /** Each report of the observers that follow this replica. */
  readonly relayed: (readonly ReplicaId[])[] = []
  readonly links: ByteChannel[] = []
  replica: Replica
  ended = false
  readonly #time: VirtualTime
  readonly #openLog: (disk: MemoryDisk) => MemoryTxnLog
  readonly #more: Partial<ConstructorParameters<typeof Replica>[0]>

  constructor(
    time: VirtualTime,
    id: number,
    more: Partial<ConstructorParameters<typeof Replica>[0]> = {},
    openLog = (disk: MemoryDisk): MemoryTxnLog => new MemoryTxnLog(disk),
  ) {
    this.#openLog = openLog
    this.id = id as ReplicaId
    this.browser = more.browser ?? `browser ${id}`
    this.#time = time
    this.#more = more
    const founding =
      id === 1 ? bootstrapEntries(ENSEMBLE, this.id, [makeZxid(0, 1), makeZxid(0, 2)], more.format ?? VERSION) : []
    this.disk = new MemoryDisk(ENSEMBLE, this.id, founding)
    this.replica = this.#open()
  }

  #open(): Replica {
    const log = this.#openLog(this.disk)
    this.ended = false
    const replica = new Replica({
      log,
      recovered: log.recover(),
      server: new Server(),
      platform: this.#time.platform(),
      listener: {
        changed: () => undefined,
        leading: () => undefined,
        notLeading: () => undefined,
        relaying: (observers) => void this.relayed.push(observers),
        notice: (code, message) => void this.notices.push(`${code}: ${message}`),
        progress: (snapshot) => void this.progress.push(snapshot),
        ended: () => {
          this.ended = true
        },
      },
      browser: this.browser,
      voters: 3,
      ...this.#more,
    })
    replica.start()
    return replica
  }

  /** Reloads the page: starts another replica on the same log. */
  reopen(): void {
    this.replica = this.#open()
  }

  client(sessionTimeout?: number): Client {
    return clientOf(this, this.#time, sessionTimeout)
  }
}

/**
 * The client of a page. It sends no heartbeats, because its session lives as long as the page's
 * replica.
 */
export function clientOf(page: { readonly replica: Replica }, clock: VirtualTime, sessionTimeout = 6000): Client {
  const connect = async () => {
    const [near, far] = memoryPipe()
    page.replica.clientConnected(far, { from: 'page', address: '' })
    return near
  }
  return Client.connect(connect, { clock, random: () => 0.5, sessionTimeout, keptByHost: true })
}

/** What a replica of this ensemble says in the handshake of a link. */
export const helloOf = (replica: ReplicaId, incarnation = 1, browser = `browser ${replica}`): Hello =>
  ownHello({ ensemble: ENSEMBLE, replica, incarnation }, browser)

type Linked = Pick<Tab, 'id' | 'disk' | 'links' | 'replica'> & { readonly browser?: string }

/** Links two tabs by the product's handshake and framing, over a pipe in memory. */
export async function link(a: Linked, b: Linked): Promise<void> {
  const ends = memoryLinkPair()
  const open = async (tab: Linked, end: ByteChannel): Promise<void> => {
    const hello = helloOf(tab.id, tab.disk.incarnation, tab.browser)
    const opened = await openPeerLink(end, hello, { linkId: nextLinkId(), knownIncarnation: () => undefined })
    tab.links.push(end)
    tab.replica.linkOpened(opened)
  }
  await Promise.all([open(a, ends[0]), open(b, ends[1])])
}

let links = 0
/** Returns an id that no other link has, even among the test files that share this process. */
export const nextLinkId = (): LinkId => ++links as LinkId

export async function linkAll(tabs: readonly Tab[]): Promise<void> {
  for (const [i, a] of tabs.entries()) for (const b of tabs.slice(i + 1)) await link(a, b)
}

/** Three linked tabs that all vote. The first one leads. */
export async function threeVoters(more: ConstructorParameters<typeof Tab>[2] = {}, time = new VirtualTime()) {
  const tabs = [1, 2, 3].map((id) => new Tab(time, id, more)) as [Tab, Tab, Tab]
  await linkAll(tabs)
  const voters = async () => (await tabs[0].replica.inspect()).voters.length
  for (let left = 100; (await voters()) < 3; left--) {
    if (left === 0) throw new Error('the other tabs got no votes')
    await time.advance(100)
  }
  await time.advance(300)
  return { time, tabs }
}
