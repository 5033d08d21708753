import { randomBytes } from 'node:crypto'
import { abortedBySignal, KeeperError } from '../../base/errors.ts'
import type { EnsembleId, ReplicaId, SessionId } from '../../base/ids.ts'
import { TIMES } from '../../base/limits.ts'
import { isSignal, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { multiPacket } from '../../client/multi-packet.ts'
import type { IceServers, InProcessMember } from '../../member/in-process-member.ts'
import type { ReplicaListener, ReplicaState } from '../../replica/api.ts'
import { bootstrapLog, votersOfEntry } from '../../replica/bootstrap.ts'
import { Replica } from '../../replica/replica.ts'
import { ServerLogSync } from '../../replica/server-log/server-log-sync.ts'
import { Server } from '../../sessions/server.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { LeadersDispatcher } from '../../tasks/dispatcher/leaders-dispatcher.ts'
import { recordOfLease } from '../../tasks/queue-paths.ts'
import { returnTasks } from '../../tasks/worker/return-tasks.ts'
import { type NewIdentity, openLevelLog } from '../leveldb/txn-log.ts'
import { type Address, checkAddress } from '../net/address.ts'
import { gatewayFiles } from './files.ts'
import { answerWord, type Word } from './four-letter-words.ts'
import { GatewayMember } from './member.ts'
import { nodeClock, nodePlatform } from './node-platform.ts'
import { QuorumNotice } from './quorum-notice.ts'
import { TcpListener } from './tcp-listener.ts'

export interface GatewayOptions {
  /** The address for ZooKeeper clients; port 0 takes any free one. */
  readonly listen: Address
  /**
   * The directory of the log. If it is empty, the gateway founds an ensemble; with `ensemble`, see
   * `create` there.
   */
  readonly data: string
  /** The user that passes every ACL check: `user:base64(sha1(user:password))`. */
  readonly superDigest?: string
  /**
   * Whether the limits in /zookeeper/quota are enforced, or only shown (as in ZooKeeper). Default
   * false. Not with `ensemble`: there the leader decides, and pages only show them.
   */
  readonly enforceQuota?: boolean
  /**
   * Makes the gateway a member of an ensemble of pages. They connect directly if the package
   * `node-datachannel` is installed, else through the signaling server. If left out, the gateway is
   * an ensemble of its own.
   */
  readonly ensemble?: EnsembleOptions
  /** Aborts the start, which may wait until a member of the ensemble answers. */
  readonly abort?: AbortSignal
  /**
   * Gets a message when something is wrong, and when a lost quorum is back. By default there are no
   * messages.
   */
  readonly notice?: (message: string) => void
}

export interface EnsembleOptions {
  /** The ensemble's name, as pages give it to `Keeper.open`. */
  readonly name: string
  /** The ensemble's secret, as pages have it: a password, or 16 to 64 bytes. */
  readonly secret: string | Uint8Array
  /** Addresses of signaling servers, `ws:` or `wss:`. */
  readonly signal: readonly string[]
  /**
   * What to do if the directory is empty. `always`: found a new ensemble. `never` (default): wait
   * until a member answers, and join its ensemble.
   */
  readonly create?: 'always' | 'never'
  /**
   * STUN and TURN servers; default none. They need the package `node-datachannel`. Give a function
   * for credentials that expire. It is called before a connection when its last answer is a minute
   * old, or 5 s after it failed. The connection waits for the answer, 5 s at most.
   */
  readonly iceServers?: IceServers
  /** The intended number of voters while this replica leads: 1, 3 (default) or 5. */
  readonly voters?: 1 | 3 | 5
}

const GATEWAY: WrongNames<GatewayOptions> = {
  listen: 'address port host',
  data: 'dir directory dataDir path',
  superDigest: 'super admin',
  enforceQuota: 'quota',
  ensemble: 'name member',
  abort: 'signal abortSignal',
  notice: 'onNotice log logger',
}

/**
 * A replica outside a browser. Its log is in LevelDB, and any ZooKeeper client can connect over
 * TCP. Alone it is an ensemble of one. With `ensemble` it is a member of an ensemble of pages, and
 * stays when the last page is closed. TCP clients have sessions and ACLs, but no vote.
 */
export class Gateway {
  readonly #replica: Replica
  readonly #member: InProcessMember | null
  readonly #listener: TcpListener
  readonly #options: GatewayOptions
  #address: Address
  /**
   * Resolves with the reason if the replica has ended by itself: then it serves no client, and
   * `close` frees the port. Resolves with null after `close`.
   */
  readonly ended: Promise<KeeperError | null>

  /**
   * Resolves when the gateway serves clients. A member of an ensemble resolves as soon as it has
   * its log: it may still wait for a quorum, and closes its clients' connections until then.
   * Rejects with BadArguments (also if `ensemble` is missing, and the log has other voters),
   * StorageFailed, UpdateNeeded, WrongSecret, Unsupported (the package for LevelDB is missing,
   * or that for WebRTC, with `iceServers`), Aborted, or as a listening socket does.
   */
  static async start(options: GatewayOptions): Promise<Gateway> {
    check(options)
    const notice = options.notice ?? (() => undefined)
    const ensembleMember = options.ensemble === undefined ? null : await GatewayMember.open(options.ensemble, notice)
    const listener = new TcpListener()
    try {
      return await Gateway.#start(options, ensembleMember, listener)
    } catch (error) {
      ensembleMember?.end()
      await listener.close()
      throw error
    }
  }

  static async #start(
    options: GatewayOptions,
    ensembleMember: GatewayMember | null,
    clients: TcpListener,
  ): Promise<Gateway> {
    const { log, recovered } = await openLevelLog(options.data, {
      newIdentity: async () => {
        // The wait for a member may take days, and health checks ask this port meanwhile.
        if (ensembleMember !== null) await clients.listen(options.listen)
        return newIdentity(ensembleMember, options.abort)
      },
      ...(ensembleMember === null ? {} : { secretTag: await ensembleMember.secretTag() }),
    })
    if (ensembleMember === null && !votesAlone(recovered)) {
      await log.close()
      throw refuse(
        'ensemble',
        `(--ensemble) is missing: the log in ${options.data} belongs to an ensemble with other members`,
      )
    }
    // A gateway alone has nobody to wait for.
    const copied = recovered.copied === true && ensembleMember !== null
    if (copied)
      options.notice?.(
        `WentBackwards: ${options.data} was copied since the gateway last ran, so pages may know more. It waits ten seconds for them, and then goes on.`,
      )
    // No page can fail together with this replica, so it has a value of its own.
    const browser = `node-${recovered.replica}`
    const dispatcher = new LeadersDispatcher({
      clock: nodeClock,
      random: (into) => crypto.getRandomValues(into),
      wallTime: () => Date.now(),
    })
    let member: InProcessMember | null = null
    let files: ReturnType<typeof gatewayFiles> | null = null
    let resolveServing: (() => void) | undefined
    let rejectServing: ((why: KeeperError) => void) | undefined
    let resolveEnded: ((why: KeeperError | null) => void) | undefined
    const untilServing = new Promise<void>((resolve, reject) => {
      resolveServing = resolve
      rejectServing = reject
    })
    // A member does not wait for this promise, and may be closed before it serves.
    untilServing.catch(() => undefined)
    const ended = new Promise<KeeperError | null>((resolve) => {
      resolveEnded = resolve
    })
    const quorumNotice = new QuorumNotice(nodeClock, (serving) =>
      options.notice?.(
        serving
          ? 'NoQuorum is over: clients are served again'
          : 'NoQuorum: too few of the voters are here to decide anything; clients are turned away meanwhile',
      ),
    )
    const aborted = (): void => rejectServing?.(abortedBySignal(options.abort))
    const listener: ReplicaListener = {
      changed: (state) => {
        member?.changed(state)
        quorumNotice.serving(state.serving)
        if (state.serving) resolveServing?.()
      },
      // A gateway alone is like a ZooKeeper server: its clients run the dispatchers themselves.
      // The pages of an ensemble expect the leader's process to run them.
      leading: () => ensembleMember !== null && dispatcher.start(replica),
      notLeading: () => {
        serverLog.wake()
        dispatcher.stop()
      },
      delivered: () => serverLog.wake(),
      notice: (code, message) => options.notice?.(`${code}: ${message}`),
      ended: (why) => {
        dispatcher.stop()
        files?.close()
        quorumNotice.end()
        resolveEnded?.(why)
        rejectServing?.(why ?? new KeeperError('Closed', 'the gateway was closed'))
      },
    }
    const server = new Server({
      enforceQuota: options.enforceQuota ?? false,
      ...(options.superDigest === undefined ? {} : { superDigest: options.superDigest }),
      lastRequests: (ephemerals, read) => returnTasks(ephemerals, read).map(multiPacket),
      nodeToBringWith: recordOfLease,
    })
    const replica = new Replica({
      log,
      recovered: { ...recovered, copied },
      server,
      platform: nodePlatform,
      listener,
      browser,
      voters: ensembleMember === null ? 1 : (options.ensemble?.voters ?? 3),
      lasting: true,
    })
    const serverLog = new ServerLogSync(replica, log, recovered.ensemble, server, () => new Server())
    files = ensembleMember && gatewayFiles(options.data, recovered, browser, replica, (event) => member?.handle(event))
    const saidGoodbye = (session: SessionId): void => server.saidGoodbye(session)
    member = ensembleMember?.member(replica, { recovered, browser, files, saidGoodbye, serverLog }) ?? null
    const gateway = new Gateway(replica, options, ended, member, clients)
    quorumNotice.serving(false)
    replica.start()
    options.abort?.addEventListener('abort', aborted, { once: true })
    if (options.abort?.aborted === true) aborted()
    try {
      await (member === null ? untilServing : member.join())
      if (options.abort?.aborted === true) throw abortedBySignal(options.abort)
      gateway.#address = await gateway.#listener.listen(options.listen)
      const retired = ensembleMember?.retired
      retired?.throwIfAborted()
      retired?.addEventListener('abort', () => {
        resolveEnded?.(retired.reason)
        void gateway.close()
      })
    } catch (error) {
      member?.leave()
      await replica.close()
      throw error
    }
    return gateway
  }

  private constructor(
    replica: Replica,
    options: GatewayOptions,
    ended: Promise<KeeperError | null>,
    member: InProcessMember | null,
    listener: TcpListener,
  ) {
    this.#member = member
    this.#replica = replica
    this.#options = options
    this.#address = options.listen
    this.ended = ended
    this.#listener = listener
    listener.serve({
      connected: (pipe, address) =>
        replica.clientConnected(pipe, { from: 'tcp', address, standalone: options.ensemble === undefined }),
      answer: (word) => this.#answer(word),
    })
  }

  /** The address that the gateway is bound to, with the port that was chosen for port 0. */
  get address(): Address {
    return this.#address
  }

  /** The state of the gateway's replica and of its links, as plain data. */
  inspect(): Promise<ReplicaState> {
    return this.#replica.inspect()
  }

  /**
   * Accepts no more clients, closes the connections, and ends the replica after its last write.
   * Idempotent.
   */
  async close(): Promise<void> {
    await this.#listener.close()
    await this.#replica.close()
    this.#member?.leave()
  }

  async #answer(word: Word): Promise<string> {
    const state = await this.#replica.inspect()
    const settings = {
      clientPort: this.#address.port,
      clientPortAddress: this.#address.host,
      dataDir: this.#options.data,
      minSessionTimeout: TIMES.sessionTimeoutMin,
      maxSessionTimeout: TIMES.sessionTimeoutMax,
      enforceQuota: String(this.#options.enforceQuota ?? false),
    }
    return answerWord(word, {
      state,
      connections: this.#listener.connections(),
      traffic: this.#listener.traffic,
      settings,
    })
  }
}

/** Throws BadArguments. GatewayMember checks the options of the ensemble. */
function check(options: GatewayOptions): void {
  const { listen, data, superDigest, abort, ensemble, enforceQuota, notice } = checkOptions(options, GATEWAY)
  checkAddress(listen, 'listen')
  if (typeof data !== 'string' || data === '') throw refuse('data', 'must be the path of a directory')
  if (superDigest !== undefined && typeof superDigest !== 'string') throw refuse('superDigest', 'must be a string')
  if (!isSignal(abort)) throw refuse('abort', 'must be an AbortSignal')
  if (notice !== undefined && typeof notice !== 'function') throw refuse('notice', 'must be a function')
  if (ensemble !== undefined && enforceQuota)
    throw refuse('enforceQuota', '(--enforce-quota) is for a gateway alone: pages that lead an ensemble enforce none')
}

/**
 * Whether the newest configuration in the log has this replica as its only voter. Otherwise a
 * gateway alone would wait for the other voters for ever.
 */
function votesAlone({ replica, entries, baseConfig }: Recovered): boolean {
  const config = entries.findLast(({ kind }) => kind === 'config') ?? baseConfig
  const voters = config === null ? [] : votersOfEntry(config)
  return voters.length === 1 && voters[0] === replica
}

async function newIdentity(ensembleMember: GatewayMember | null, abort: AbortSignal | undefined): Promise<NewIdentity> {
  const replica = (randomBytes(6).readUIntBE(0, 6) || 1) as ReplicaId
  const joined = (await ensembleMember?.seek(abort)) ?? null
  const ensemble = joined ?? (randomBytes(16).toString('hex') as EnsembleId)
  return { ensemble, replica, entries: joined === null ? bootstrapLog(ensemble, replica) : [] }
}
