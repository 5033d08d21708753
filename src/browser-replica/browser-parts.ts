// Wires the Service of a replica to this browser's storage, the tree and the task dispatcher. The
// keeper passes in the links to other replicas and the client connections, except for the clients
// that the replica has itself.
import { ElapsedTime } from '../base/elapsed-time.ts'
import { isWebKit } from '../base/engine.ts'
import type { Clock } from '../client/clock.ts'
import { multiPacket } from '../client/multi-packet.ts'
import { type PipePort, portPipe } from '../client/port-pipe.ts'
import { browserFiles } from '../files/browser-store.ts'
import { ReplicaFiles } from '../files/replica-files.ts'
import { bootstrapLog, demandReadable, votersOfEntry as votersOf } from '../replica/bootstrap.ts'
import { makeFirstLog, makeMovedLog } from '../replica/service/first-log.ts'
import type { ServiceOptions } from '../replica/service/service.ts'
import type { EventMessage, OfferNotice, StartOptions, WaitNotice } from '../replica/service/service-api.ts'
import { isUnused } from '../replica/service/unused-ensemble.ts'
import { workerPlatform } from '../replica/service/worker-platform.ts'
import { Server } from '../sessions/server.ts'
import { type Claim, claimIdentity, claimReplica, newerVoters } from '../storage/claim.ts'
import { storedReplicas } from '../storage/database.ts'
import type { MakeFirstLog } from '../storage/fork.ts'
import { secretTag } from '../storage/secret-tag.ts'
import { keepSpares, takeSpare } from '../storage/spare-journals.ts'
import { LeadersDispatcher } from '../task-dispatcher/leaders-dispatcher.ts'
import { recordOfLease } from '../task-model/path-owners.ts'
import { returnTasks } from '../task-model/return-tasks.ts'

const elapsed = new ElapsedTime({ now: () => performance.now(), wall: () => Date.now() })
const clock: Clock = {
  now: () => elapsed.now(),
  after: (ms, then) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  },
}
const random = (into: Uint8Array<ArrayBuffer>) => crypto.getRandomValues(into)

/** How a replica reaches its keeper. */
export interface KeeperEnd {
  /** Sends an event, or the reason why `start` is taking long. */
  readonly tellPage: (message: WaitNotice | OfferNotice | EventMessage) => void
  /** Returns the port with this number: see `directPorts`. */
  readonly directPort: (id: number) => PipePort
  /** Ends the wait for another tab that is opening the ensemble. */
  readonly signal?: AbortSignal
}

/**
 * A page that opens an ensemble with `signaling` or `secret` posts its id on this BroadcastChannel,
 * which ends the keepers that have it open in workers.
 */
export const SHARED_CHANNEL = 'tabkeeper:shared'

const READ_EVERY_MS = 100

/**
 * Returns a function that counts the bytes read from disk, and reports them every READ_EVERY_MS.
 * Most logs are read before the first report is due.
 */
function readProgress(tellPage: KeeperEnd['tellPage']): (bytes: number) => void {
  let bytesRead = 0
  let toldAt: number | undefined
  return (bytes) => {
    bytesRead += bytes
    const now = performance.now()
    toldAt ??= now
    if (now - toldAt < READ_EVERY_MS) return
    toldAt = now
    tellPage({ bytesRead })
  }
}

/** True where a hidden page may be stopped without an event, so that other tabs need its log. */
const offersLogs = ({ phone, isIrreplaceable }: Pick<StartOptions, 'phone' | 'isIrreplaceable'>): boolean =>
  (phone || isWebKit()) && !isIrreplaceable

/** Returns the parts of one Service, except for those that end its thread. */
export function browserParts({ tellPage, directPort, signal }: KeeperEnd): Omit<ServiceOptions, 'exit'> {
  const dispatcher = new LeadersDispatcher({ clock, random, wallTime: () => Date.now() })
  // This must be called before the log is loaded, which keeps this worker from answering probes.
  const reportOffer = (claim: Pick<Claim, 'log' | 'lock'> | null): void => {
    if (claim?.log.isOwner) tellPage({ offer: claim.lock })
  }
  return {
    claim: async ({
      ensemble: name,
      create,
      join,
      mustBeStored = false,
      fork = false,
      move,
      acrossBrowsers,
      linkKey,
      isHidden,
      ...page
    }) => {
      const isRevocable = offersLogs(page)
      const hasSpares = !acrossBrowsers && !isRevocable
      const time = { now: performance.now(), wall: Date.now() }
      const firstLog: MakeFirstLog = (parent, child) =>
        move
          ? makeMovedLog(parent, move.logs, child, new Server(), time)
          : makeFirstLog(parent, child, new Server(), time)
      const claim = await claimReplica({
        name,
        create,
        bootstrapLog,
        votersOf,
        demandReadable,
        isUnused,
        ...(acrossBrowsers && { secretTag: linkKey ? await secretTag(linkKey) : null }),
        // This refuses the logs of an ensemble that may have members elsewhere.
        ...(page.sharesThread && { secretTag: null, refusesShared: true }),
        ...(hasSpares && { spareReplica: takeSpare }),
        ...(join === undefined ? {} : { ensemble: join }),
        mustBeStored,
        isHidden,
        signal,
        isLocal: !acrossBrowsers,
        isRevocable,
        ...((fork || move) && { fork: firstLog, move }),
        onWaiting: () => tellPage({ waitsForTab: true }),
        onTurn: () => tellPage({ waitsForTab: false }),
        onRead: readProgress(tellPage),
      })
      if (hasSpares) keepSpares(claim.recovered.ensemble)
      if (acrossBrowsers) {
        const workers = new BroadcastChannel(SHARED_CHANNEL)
        workers.postMessage(claim.recovered.ensemble)
        workers.close()
      }
      reportOffer(claim)
      return claim
    },
    adopt: async ({ ensemble: name, ...page }, ensemble, replica, signal) => {
      const claim = await claimIdentity(
        { name, demandReadable, signal, isRevocable: offersLogs(page) },
        { ensemble, replica },
      )
      reportOffer(claim)
      return claim
    },
    storedReplicas: ({ ensemble: name }, ensemble) => storedReplicas(name, ensemble),
    newerVoters: ({ ensemble: name }, ensemble, after) =>
      newerVoters({ name, votersOf, demandReadable, isUnused }, ensemble, after),
    server: () =>
      new Server({
        lastRequests: (ephemerals, read) => returnTasks(ephemerals, read).map(multiPacket),
        nodeToBringWith: recordOfLease,
      }),
    post: (event) => tellPage({ event }),
    platform: workerPlatform,
    pipe: (port) => portPipe(typeof port === 'number' ? directPort(port) : port),
    locks: navigator.locks,
    files: (context) =>
      new ReplicaFiles(context, {
        ...browserFiles(context.ensemble, context.former, {
          logReserve: () => context.replica.reserve,
          mayBeStopped: context.mayBeStopped,
        }),
        clock,
        random,
      }),
    leading: (replica) => dispatcher.start(replica),
    notLeading: () => dispatcher.stop(),
  }
}
