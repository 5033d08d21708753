import type { EnsembleId } from '../../../src/base/ids.ts'
import { LogReplicator, type RecordedReplica } from '../../../src/member/server-log/replicator.ts'
import { readLog, writeLog } from '../../../src/member/server-log/server-log-chunk.ts'
import type { StateChange } from '../../../src/replica/api.ts'
import { ServerLogSync } from '../../../src/replica/server-log/server-log-sync.ts'
import { Witness } from '../../../src/replica/server-log/witness.ts'
import type { ReplicaServer } from '../../../src/sessions/orders.ts'
import type { SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { SignalServers } from '../../../src/signaling/signal-servers.ts'
import type { Node } from '../node.ts'
import { LogAtServer } from './log-at-server.ts'
import { type ServerPath, SignalSocket } from './server-path.ts'

/** How often a page looks after its connections, in milliseconds. */
const TICK_MS = 250

export interface PageParts {
  readonly ensemble: EnsembleId
  readonly path: ServerPath
  readonly makeServer: () => ReplicaServer
  /** A snapshot goes to the server in so many messages. */
  readonly snapshotParts: number
  /** The page has kept a copy of its tree, because the ensemble has gone on without it. */
  readonly setAside: () => void
  readonly say: (line: string) => void
}

/**
 * All of a page that concerns signaling servers, from the start of its process to its end. This is
 * the product's code, but for sockets and seals.
 */
export class PageAtServer {
  readonly witness: Witness
  /** Was the user told that the server has lost the vote? */
  isLost = false
  readonly #node: Node
  readonly #parts: PageParts
  readonly #log: ServerLogSync
  readonly #keeping: LogReplicator

  constructor(node: Node, parts: PageParts) {
    const { replica, server, log } = node
    if (replica === null || server === null || log === null) throw new Error('the page has no replica')
    const { ensemble, path, makeServer, setAside } = parts
    const { world } = path
    const { browser } = node.options
    const platform = node.platform()
    this.#node = node
    this.#parts = parts
    this.witness = new Witness({ ensemble, main: replica, server, browser, platform })
    this.#log = new ServerLogSync(replica, log, ensemble, server, makeServer, setAside)
    const servers = new SignalServers(path.urls, {
      connect: (url) => new SignalSocket(path, node, url),
      after: (ms, then) => {
        let on = true
        world.after(Math.ceil(ms), node, () => on && then())
        return () => {
          on = false
        }
      },
      random: () => world.random('backoff').real(),
    })
    const clock = {
      now: platform.now,
      wait: (ms: number) => new Promise<undefined>((resolve) => world.after(ms, node, () => resolve(undefined))),
    }
    this.#keeping = new LogReplicator({
      servers,
      key: {} as SecretKeys,
      ensemble,
      replica: this.#recorded(browser),
      now: platform.now,
      code: async () => ({
        openLog: (_, url, over) => LogAtServer.open(path, node, url, over, parts.snapshotParts),
        readLog,
        writeLog: (log, recorded, options) => writeLog(log, recorded, options, clock),
      }),
    })
    this.#keeping.changed({ role: 'looking', serving: false, electorate: [] })
    world.after(TICK_MS, node, () => this.#tick())
  }

  changed(state: StateChange): void {
    this.#keeping.changed(state)
    this.witness.look()
  }

  /** The replica has delivered something, or does not lead any more. */
  wake(): void {
    this.#log.wake()
  }

  #tick(): void {
    this.witness.look()
    this.#keeping.ticked(() => this.#node.replica?.peer.links.size === 0)
    this.#parts.path.world.after(TICK_MS, this.#node, () => this.#tick())
  }

  #recorded(browser: string): RecordedReplica {
    const { id } = this.#node
    const { say } = this.#parts
    const [log, witness] = [this.#log, this.witness]
    return {
      nextRecord: (end, fromSnapshot) => log.next(end, fromSnapshot),
      setRecordsAside: (records) => log.setAside(records),
      lacksRecords: async (end) => log.lacks(end),
      takeRecords: async (records) => {
        const taken = await log.take(records)
        if (taken) say(`${id} takes over a server's log`)
        return taken
      },
      vote: {
        browser,
        mayMove: () => true,
        expectOthers: () => undefined,
        refused: () => undefined,
        lost: () => {
          this.isLost = true
        },
        runWitness: async (end) => {
          const runs = witness.start(end)
          if (runs) say(`${id} runs the witness`)
          return runs
        },
        nextWrite: (stored, room) => witness.next(stored, room),
        witnessHeard: async (...heard) => witness.heard(...heard),
        endWitness: async (reason) => {
          say(`${id} ends the witness: ${reason}`)
          witness.end(reason)
        },
      },
    }
  }
}
