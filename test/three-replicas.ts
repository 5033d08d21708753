import type { EnsembleId, LinkId, ReplicaId } from '../src/base/ids.ts'
import { makeZxid } from '../src/base/zxid.ts'
import type { Connector } from '../src/client/frame-pipe.ts'
import { memoryPipe } from '../src/client/memory-pipe.ts'
import type { Platform } from '../src/replica/api.ts'
import { Replica } from '../src/replica/replica.ts'
import { Server } from '../src/sessions/server.ts'
import type { ByteChannel } from '../src/transport/byte-channel.ts'
import { PEER_VERSION_MAX, PEER_VERSION_MIN } from '../src/transport/codec.ts'
import { openPeerLink } from '../src/transport/open-peer-link.ts'
import type { Hello } from '../src/transport/peer-link.ts'
import { encodeConfig, encodeFormat, HIGHEST_FORMAT } from '../src/zab/membership.ts'
import { memoryLinkPair } from './memory-link.ts'
import { MemoryDisk, MemoryTxnLog } from './memory-txn-log.ts'

const VOTERS = [1, 2, 3] as ReplicaId[]
const ensemble = '0123456789abcdef0123456789abcdef' as EnsembleId

const platform: Platform = {
  now: () => performance.now(),
  wall: () => Date.now(),
  entropy: (length) => crypto.getRandomValues(new Uint8Array(length)),
  every: (ms, tick) => {
    const timer = setInterval(tick, ms)
    return () => clearInterval(timer)
  },
  soon: (turn) => void setImmediate(turn),
}

/**
 * Three linked replicas in this thread, as in three tabs, with real servers, and links and logs in
 * memory.
 */
export interface ThreeReplicas {
  /** Connects to a follower. */
  readonly connect: Connector
  /** One connector for each replica. */
  readonly connects: readonly Connector[]
  stop(): Promise<void>
}

/** A program that runs in the process of the leader, such as a dispatcher. */
export interface LeaderCompanion {
  start(replica: Replica): void
  stop(): void
}

/** `observe` receives every frame between the replicas. */
export async function openThreeReplicas(
  observe: (frame: Uint8Array) => void = () => undefined,
  companion?: LeaderCompanion,
): Promise<ThreeReplicas> {
  const replicas = VOTERS.map((id) => openReplica(id, companion))
  for (const replica of replicas) replica.start()
  for (const a of VOTERS) for (const b of VOTERS) if (a < b) await join(replicas, a, b, observe)
  const follower = await waitForFollower(replicas)
  return {
    connect: connectorOf(follower),
    connects: replicas.map(connectorOf),
    async stop() {
      await Promise.all(replicas.map((replica) => replica.close()))
    },
  }
}

const connectorOf =
  (replica: Replica): Connector =>
  async () => {
    const [mine, theirs] = memoryPipe()
    replica.clientConnected(theirs, { from: 'page', address: '' })
    return mine
  }

function openReplica(id: ReplicaId, companion?: LeaderCompanion): Replica {
  const config = encodeConfig({ ensemble, voters: VOTERS, oldVoters: null })
  const disk = new MemoryDisk(ensemble, id, [
    { zxid: makeZxid(0, 1), kind: 'config', bytes: config },
    { zxid: makeZxid(0, 2), kind: 'format', bytes: encodeFormat(HIGHEST_FORMAT) },
  ])
  const log = new MemoryTxnLog(disk)
  const listener = {
    changed: () => undefined,
    leading: () => companion?.start(replica),
    notLeading: () => companion?.stop(),
    notice: () => undefined,
    ended: () => undefined,
  }
  const recovered = log.recover()
  const server = new Server()
  const replica = new Replica({ log, recovered, server, platform, listener, browser: `b${id}`, voters: 3 })
  return replica
}

async function join(
  replicas: readonly Replica[],
  a: ReplicaId,
  b: ReplicaId,
  observe: (frame: Uint8Array) => void,
): Promise<void> {
  const ends = memoryLinkPair()
  const linkId = (a * 10 + b) as LinkId
  const links = await Promise.all(
    [a, b].map((self, at) => {
      const end = ends[at]
      if (end === undefined) throw new Error('a link has two ends')
      observed(end, observe)
      return openPeerLink(end, hello(self), { linkId })
    }),
  )
  for (const [at, link] of links.entries()) replicas[VOTERS.indexOf(at === 0 ? a : b)]?.linkOpened(link)
}

function observed(end: ByteChannel, observe: (frame: Uint8Array) => void): void {
  const send = end.send.bind(end)
  end.send = (frame) => {
    observe(frame)
    return send(frame)
  }
}

const hello = (replica: ReplicaId): Hello => ({
  ensemble,
  replica,
  incarnation: 1,
  versionMin: PEER_VERSION_MIN,
  versionMax: PEER_VERSION_MAX,
  format: HIGHEST_FORMAT,
  browser: `b${replica}`,
  build: 'test',
})

async function waitForFollower(replicas: readonly Replica[]): Promise<Replica> {
  for (const deadline = Date.now() + 20_000; Date.now() < deadline; ) {
    const states = await Promise.all(replicas.map((replica) => replica.inspect()))
    const follower = replicas[states.findIndex(({ role, serving }) => role === 'following' && serving)]
    if (follower !== undefined && states.every(({ serving }) => serving)) return follower
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  throw new Error('The three replicas elected no leader within 20 seconds.')
}
