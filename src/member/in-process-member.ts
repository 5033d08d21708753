import { type SessionId, sessionFromHex } from '../base/ids.ts'
import type { OpenConnection } from '../mesh/connection.ts'
import { type IceServers, IceSource } from '../mesh/ice-source.ts'
import type { ReplicaListener, RunningReplica } from '../replica/api.ts'
import { ChannelRelay } from '../replica/channels/relay.ts'
import { Introducer } from '../replica/links/introducer.ts'
import { LinkAcceptor } from '../replica/links/link-acceptor.ts'
import { ownHello } from '../replica/links/own-hello.ts'
import type { ServerLogSync } from '../replica/server-log/server-log-sync.ts'
import { DeadSessionCloser } from '../replica/service/dead-session-closer.ts'
import type { WorkerEvent } from '../replica/service/service-api.ts'
import type { TaskFiles } from '../replica/service/service-parts.ts'
import type { Recovered } from '../storage/txn-log.ts'
import { Member } from './member.ts'
import type { SignalingSetup } from './signaling-setup.ts'

export type { IceServers } from '../mesh/ice-source.ts'

export interface InProcessMemberOptions {
  readonly setup: SignalingSetup
  readonly recovered: Pick<Recovered, 'ensemble' | 'replica' | 'incarnation'>
  /**
   * Replicas with the same value may fail at once. For pages it names the browser profile.
   */
  readonly browser: string
  /** Null: this replica keeps no files. */
  readonly files: Pick<TaskFiles, 'linkOpened'> | null
  /** Null: this process has no WebRTC. */
  readonly openConnection: OpenConnection | null
  readonly iceServers: IceServers
  readonly notice: (message: string) => void
  readonly serverLog: Pick<ServerLogSync, 'api'>
  /** See `ReplicaServer.saidGoodbye`. */
  readonly saidGoodbye: (session: SessionId) => void
}

const TIME = {
  now: () => performance.now(),
  wall: () => Date.now(),
  every: (ms: number, tick: () => void) => {
    const timer = setInterval(tick, ms)
    return () => clearInterval(timer)
  },
  entropy: (length: number) => crypto.getRandomValues(new Uint8Array(length)),
}

const TICK_MS = 250
/** How often to ask again for the end of dead sessions that still exist, in milliseconds. */
const REPEAT_MS = 1000

/**
 * A member whose replica runs in this process, as a gateway's does. It gives the replica what a
 * page's worker gives to its own: handshakes on new links, introductions, the end of dead sessions.
 */
export class InProcessMember {
  readonly #member: Member
  readonly #sessions: DeadSessionCloser
  readonly #introducer: Introducer
  readonly #relay: ChannelRelay
  readonly #timers: ReturnType<typeof setInterval>[] = []

  constructor(options: InProcessMemberOptions, replica: RunningReplica) {
    const { setup, recovered, browser, files, openConnection, iceServers, notice, saidGoodbye, serverLog } = options
    const handle = (event: WorkerEvent): void => this.#member.handle(event)
    const sessions = new DeadSessionCloser(replica, saidGoodbye)
    const introducer = new Introducer(
      recovered.replica,
      () => performance.now(),
      (text) => handle({ kind: 'introduced', text }),
    )
    const relay = new ChannelRelay(recovered.replica, recovered.incarnation, TIME, null)
    const links = new LinkAcceptor(
      { ...ownHello(recovered, browser), lasting: true, files: files !== null, talk: true },
      TIME,
      (link) => {
        replica.linkOpened(link)
        introducer.linkOpened(link)
        files?.linkOpened(link)
        relay.linkOpened(link)
      },
      handle,
      setup.key && {
        key: setup.key.link,
        entropy: (length) => crypto.getRandomValues(new Uint8Array(length)),
      },
    )
    const ice = new IceSource(iceServers, (why) => notice(`LinkFailed: ${why}`))
    this.#sessions = sessions
    this.#relay = relay
    this.#introducer = introducer
    this.#member = new Member({
      setup,
      identity: recovered,
      openConnection,
      iceServers: () => ice.servers(),
      notice: (code, message) => notice(`${code}: ${message}`),
      replica: {
        addLink: async (peer, attempt, ends) => links.add(peer, attempt, ends),
        bindLink: (peer, attempt, binding) => links.bind(peer, attempt, binding),
        introduce: (to, text) => introducer.say(to, text),
        saidGoodbye: (peer) => replica.peerGone(peer, 'closed'),
        stepDown: (reason) => replica.stepDown(reason),
        sessionEnded: (id) => {
          const session = sessionFromHex(id)
          if (session !== null) sessions.add(session, 'said goodbye')
        },
      },
      log: {
        ...serverLog.api,
        // It is always there, so it lacks nothing that others could have written without it.
        lacksRecords: async () => false,
        takeRecords: async () => false,
      },
    })
  }

  /** Announces the replica: from here on other members know of it. */
  async join(): Promise<void> {
    await this.#member.join()
    this.#timers.push(
      setInterval(() => this.#member.handle({ kind: 'tick' }), TICK_MS),
      setInterval(() => this.#sessions.repeat(), REPEAT_MS),
    )
  }

  /** The replica has a new state. */
  changed(state: Parameters<ReplicaListener['changed']>[0]): void {
    this.#sessions.serving(state.serving)
    this.#introducer.voters = state.electorate
    this.#member.handle({ kind: 'changed', state })
  }

  /** Something happened to the replica's files. */
  handle(event: WorkerEvent): void {
    this.#member.handle(event)
  }

  /** Says goodbye and closes every connection. Idempotent. */
  leave(): void {
    for (const timer of this.#timers.splice(0)) clearInterval(timer)
    this.#relay.close()
    this.#member.leave()
    this.#member.close()
  }
}
