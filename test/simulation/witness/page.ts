import { utf8 } from '../../../src/base/bytes.ts'
import type { EnsembleId } from '../../../src/base/ids.ts'
import type { Cipher } from '../../../src/member/server-log/blocks.ts'
import { LogReplicator, type RecordedReplica } from '../../../src/member/server-log/replicator.ts'
import { SealedLog } from '../../../src/member/server-log/sealed-log.ts'
import { readLog, writeLog } from '../../../src/member/server-log/server-log-chunk.ts'
import type { StateChange } from '../../../src/replica/api.ts'
import { ServerLogSync } from '../../../src/replica/server-log/server-log-sync.ts'
import { Witness } from '../../../src/replica/server-log/witness.ts'
import type { ReplicaServer } from '../../../src/sessions/orders.ts'
import type { SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { SignalServers } from '../../../src/signaling/signal-servers.ts'
import type { Node } from '../node.ts'
import { type ServerPath, SimulatedSocket } from './server-path.ts'
import { MARK, TOPIC } from './stored-records.ts'

/** How often a page looks after its connections, in milliseconds. */
const TICK_MS = 250

export interface PageParts {
  readonly ensemble: EnsembleId
  readonly path: ServerPath
  readonly makeServer: () => ReplicaServer
  readonly cipher: Cipher
  /** See SealedLogParts and CompactorParts. Both are small here, as the records are. */
  readonly partBytes: number
  readonly gainBytes: number
  readonly count: (mark: string) => void
  /** The page has kept a copy of its tree, because the ensemble has gone on without it. */
  readonly setAside: () => void
  readonly say: (line: string) => void
}

/**
 * All of a page that concerns signaling servers, from the start of its process to its end. This is
 * the product's code, but for the socket and the cipher.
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
      connect: (url) => new SimulatedSocket(path, node, url),
      after: (ms, then) => {
        let on = true
        world.after(Math.ceil(ms), node, () => on && then())
        return () => {
          on = false
        }
      },
      random: () => world.random('backoff').real(),
      now: platform.now,
    })
    const clock = {
      gainBytes: parts.gainBytes,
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
        openLog: (_, url, over, activity) =>
          SealedLog.open({
            ...{ socket: servers.socket(url), key: parts.cipher, topic: TOPIC, ensemble: MARK },
            ...{ browser: utf8(browser.padEnd(8)), over, now: platform.now, activity, partBytes: parts.partBytes },
          }),
        readLog: (log, recorded, terms) => readLog(log, recorded, terms, clock),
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
    const { say, count } = this.#parts
    const [log, witness] = [this.#log, this.witness]
    return {
      ...log.api,
      takeRecords: async (records) => {
        const taken = await log.api.takeRecords(records)
        const what = records[0]?.snapshot ? 'whole' : 'end'
        if (taken === true) say(`${id} takes over the ${what} of a server's log`)
        if (taken !== false) count(taken === true ? `took-${what}` : 'needs-all')
        return taken
      },
      vote: {
        browser,
        mayMove: () => true,
        expectOthers: () => undefined,
        refused: () => undefined,
        reached: () => undefined,
        lost: () => {
          this.isLost = true
        },
        runWitness: async (end, roundTrip) => {
          const runs = witness.start(end, roundTrip)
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
