import { KeeperError } from '../base/errors.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import type { OpenConnection } from '../mesh/connection.ts'
import { Mesh } from '../mesh/mesh.ts'
import type { LinkedReplica, MeshOptions } from '../mesh/mesh-api.ts'
import { statusOf } from '../mesh/partners.ts'
import type { WorkerEvent } from '../replica/service/service-api.ts'
import type { SecretMismatchDetector } from '../signaling/secret-mismatch.ts'
import { IncompatibleVoters } from './incompatible-voters.ts'
import type { MemberConnections } from './links/member-connections.ts'
import type { LogReplicator, RecordedReplica } from './server-log/replicator.ts'
import { bootstrapMark, detectMismatch, type SignalingSetup } from './signaling-setup.ts'

/** A member's replica: of a page its worker, see ReplicaService. */
export interface MemberReplica extends LinkedReplica {
  /** Sends a signal over the links, to one replica or to all (null). */
  introduce(to: ReplicaId | null, text: string): unknown
  /** The page or gateway of this replica said goodbye. */
  saidGoodbye(peer: ReplicaId): unknown
  stepDown(reason: string): unknown
  /** A page opened a session (16 hexadecimal digits), or said that it ends. */
  sessionOpened?(session: string): unknown
  sessionEnded(session: string): unknown
}

type Notice = Extract<WorkerEvent, { readonly kind: 'notice' }>['code'] | 'LinkFailed' | 'NoPath'

export interface MemberOptions extends Pick<MeshOptions, 'iceServers' | 'exchange'> {
  /** Makes connections over WebRTC. Null where there is none. */
  readonly openConnection: OpenConnection | null
  readonly setup: SignalingSetup
  readonly identity: { readonly ensemble: EnsembleId; readonly replica: ReplicaId; readonly incarnation: number }
  readonly replica: MemberReplica
  /** Left out where signaling servers do not get this replica's log, nor give it theirs. */
  readonly log?: RecordedReplica
  /** `ends`: only for the code `Over`, see KeeperEvents. */
  readonly notice: (code: Notice | 'Over', message: string, peer?: ReplicaId, ends?: Notice) => void
}

/**
 * A page without data of the ensemble gives up when for this many milliseconds only processes with
 * another secret have answered.
 */
const GIVE_UP_MS = 2000

/**
 * A replica's part in its ensemble, beyond its own process: it finds the other members, keeps the
 * links to them, and reports members that it must stay apart from. Pages and gateways have one.
 */
export class Member {
  /** Its connections to other members. */
  readonly mesh: Mesh
  readonly #options: MemberOptions
  readonly #detector: SecretMismatchDetector
  /** Null where there are no signaling servers: then only WebRTC makes connections. */
  readonly #connections: MemberConnections | null
  /** Null if no signaling server can store the log. */
  readonly #replicator: LogReplicator | null
  /** When the first sign of a process with another secret came, in monotonic milliseconds. */
  #mismatchAt: number | null = null
  /** Ensembles of the same name that a notice has named. */
  readonly #others = new Set<EnsembleId>()
  /** Links that are open, by peer and attempt. */
  readonly #links = new Set<string>()
  /** Members of which a notice has said that there is no connection to them, and its code. */
  readonly #unreached = new Map<ReplicaId, 'LinkFailed' | 'NoPath'>()
  readonly #incompatible = new IncompatibleVoters((peer) => this.mesh.votes(peer), performance.now())
  #wasLinked = false
  #left = false

  constructor(options: MemberOptions) {
    const { setup, identity, replica, log, notice, openConnection, ...connecting } = options
    const { ensemble, replica: self, incarnation } = identity
    this.#options = options
    this.#detector = detectMismatch(setup, self, () => this.#mismatch('Others'))
    if (setup.introductions !== null) setup.introductions.say = (to, text) => replica.introduce(to, text)
    this.#connections = setup.connections?.(openConnection) ?? null
    this.#replicator = (log && setup.replicator?.(ensemble, log)) ?? null
    this.mesh = new Mesh(
      {
        ...connecting,
        openConnection: this.#connections?.open ?? openConnection,
        topic: setup.topic,
        ensemble,
        self,
        incarnation,
        signaling: setup.signaling,
        now: () => performance.now(),
        random: () => Math.random(),
      },
      {
        // The mesh hands each link to the replica itself.
        addLink: replica.addLink,
        dropLink: replica.dropLink,
        bindLink: replica.bindLink,
        signalled: (signal) => {
          if (signal.kind === 'bye') replica.saidGoodbye(signal.from)
          else if (signal.kind === 'stepDown') replica.stepDown('asked by another member')
          else replica[signal.kind]?.(signal.session)
        },
        otherEnsemble: (other) => {
          if (this.#others.has(other)) return
          this.#others.add(other)
          notice('EnsembleMismatch', `Another ensemble of the same name is here: ${other}; this one is ${ensemble}.`)
        },
        notice: (code, message, peer) => {
          if (peer !== undefined) this.#unreached.set(peer, code)
          notice(code, message, peer)
        },
      },
    )
  }

  /** Announces this replica: from here on other members know of it. */
  async join(): Promise<void> {
    const { setup, identity, iceServers } = this.#options
    // So that the ICE servers are known when the first members connect.
    await iceServers()
    // `leave` was called meanwhile. It will not be called again for what this would join now.
    if (this.#left) return
    await Promise.all([this.mesh.join(), this.#detector.enter()])
    setup.servers?.report(setup.topic, await bootstrapMark(setup.topic, identity.ensemble))
  }

  /** Something happened to its replica. */
  handle(event: WorkerEvent): void {
    const { setup, identity, notice } = this.#options
    switch (event.kind) {
      case 'tick': {
        this.#connections?.ticked()
        this.#replicator?.ticked(() => this.#links.size === 0 && this.mesh.status().connecting.length === 0)
        this.mesh.ticked()
        if (this.#unreached.size > 0) this.#endNotices()
        const blocked = this.#incompatible.ticked(performance.now())
        if (blocked !== null) notice('NoQuorum', blocked.message, blocked.peer)
        return
      }
      case 'changed':
        this.#incompatible.roleChanged(event.state.role === 'looking', performance.now())
        this.#replicator?.changed(event.state)
        return this.mesh.statusChanged(statusOf(identity.replica, event.state))
      case 'linkOpened':
        this.#wasLinked = true
        this.#incompatible.linked(event.peer)
        this.#connections?.opened(event.peer)
        this.mesh.linkOpened(event.peer, event.attempt)
        this.#links.add(`${event.peer} ${event.attempt}`)
        if (this.#links.size === 1) setup.introductions?.reached()
        return
      case 'linkClosed':
        this.#links.delete(`${event.peer} ${event.attempt}`)
        return this.mesh.linkClosed(event.peer, event.attempt, event.refused)
      case 'lockFreed':
        return this.mesh.gone(event.peer, event.incarnation, 'its worker is gone')
      case 'introduced':
        return setup.introductions?.received(event.text)
      case 'linksNeeded':
        return this.mesh.needAlso(event.peers)
      case 'notice':
        return this.#forwardNotice(event)
      default:
        // Other members need not know of this.
        return
    }
  }

  /**
   * The reason for a page without data of the ensemble to give up: for GIVE_UP_MS only processes
   * with another secret have answered. Null: there is no such reason.
   */
  get wrongSecret(): KeeperError | null {
    if (this.#wasLinked || this.#mismatchAt === null || performance.now() - this.#mismatchAt < GIVE_UP_MS) return null
    // A hidden page takes some seconds to connect to a member with the same secret.
    if (this.mesh.status().connecting.length > 0 || this.#options.setup.isSecretProven?.()) return null
    return new KeeperError('WrongSecret', this.#mismatchOf('Others'))
  }

  /** Says goodbye. The connections stay open, for what was sent last, until `close`. Idempotent. */
  leave(): void {
    this.#left = true
    this.#replicator?.close()
    this.mesh.leave()
    this.#detector.leave()
    this.#options.setup.end()
  }

  /** Closes every connection before it returns. */
  close(): void {
    this.mesh.close()
  }

  #forwardNotice({ code, message, peer }: Extract<WorkerEvent, { readonly kind: 'notice' }>): void {
    if (code === 'WrongSecret') return this.#mismatch(`Replica ${peer}`)
    if (code === 'Incompatible' && peer !== null && !this.#incompatible.refused(peer)) return
    // A tick reports the true cause instead.
    if (code === 'NoQuorum' && this.#incompatible.voter !== null) return
    this.#options.notice(code, message, peer ?? undefined)
  }

  /** Reports each unreachable member that is now connected, or is no longer needed. */
  #endNotices(): void {
    const { connecting } = this.mesh.status()
    for (const [peer, code] of this.#unreached) {
      if (connecting.includes(peer)) continue
      this.#unreached.delete(peer)
      const isLinked = [...this.#links].some((link) => link.startsWith(`${peer} `))
      const how = isLinked ? 'is there again' : 'is not needed any more'
      this.#options.notice('Over', `The connection to replica ${peer} ${how}.`, peer, code)
    }
  }

  /** Emits the notice that there are processes with another secret, once. */
  #mismatch(subject: string): void {
    if (this.#mismatchAt !== null) return
    this.#mismatchAt = performance.now()
    this.#options.notice('WrongSecret', this.#mismatchOf(subject))
  }

  #mismatchOf(subject: string): string {
    const { name } = this.#options.setup
    return `${subject} opened "${name}" with another secret, or without one: they are kept apart from this one.`
  }
}
