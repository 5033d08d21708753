import { WebSocket } from 'ws'
import type { ReplicaId } from '../../../src/base/ids.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import type { Client } from '../../../src/client/client.ts'
import { LogReplicator } from '../../../src/member/server-log/replicator.ts'
import { ServerLogSync } from '../../../src/replica/server-log/server-log-sync.ts'
import { Witness } from '../../../src/replica/server-log/witness.ts'
import { Server } from '../../../src/sessions/server.ts'
import type { SecretKeys } from '../../../src/signaling/secret-keys.ts'
import { ENSEMBLE, Tab } from '../replica/tabs.ts'
import { VirtualTime } from '../replica/virtual-time.ts'

/** The clock of replicas that talk to a real server. */
export class RealTime extends VirtualTime {
  #runs = true

  constructor() {
    super()
    void this.#run()
  }

  stop(): void {
    this.#runs = false
  }

  async #run(): Promise<void> {
    for (const began = performance.now(); this.#runs; ) {
      await this.advance(Math.max(0, performance.now() - began - this.now()))
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
}

/**
 * One page of a device: the product's replica, with its log in memory, and all that connects it
 * with a signaling server that keeps logs.
 */
export class KeptDevice {
  readonly tab: Tab
  client: Client
  /** Is a second device expected? */
  moves = false
  role = 'looking'
  isOn = true
  readonly #time: RealTime
  readonly #key: SecretKeys
  readonly #url: () => string
  #parts: { readonly log: ServerLogSync; readonly witness: Witness; readonly replicator: LogReplicator } | null = null
  #server = new Server()
  #electorate: readonly ReplicaId[] = []

  constructor(time: RealTime, id: number, key: SecretKeys, url: () => string) {
    this.#time = time
    this.#key = key
    this.#url = url
    const device = this
    this.tab = new Tab(time, id, {
      get server() {
        device.#server = new Server()
        return device.#server
      },
      listener: {
        changed: (state) => {
          this.role = state.role
          this.#electorate = state.electorate
          this.#parts?.replicator.changed(state)
        },
        leading: () => undefined,
        notLeading: () => this.#parts?.log.wake(),
        delivered: () => this.#parts?.log.wake(),
        notice: (code, message) => void this.tab.notices.push(`${code}: ${message}`),
        ended: () => {
          const wasTaken = this.#parts?.log.hasReplacedLog === true
          this.#close()
          if (wasTaken) setTimeout(() => this.on(), 50)
        },
      },
    })
    this.client = this.tab.client()
    this.#begin()
    const every = (ms: number, act: () => void): void => {
      time.after(ms, () => {
        act()
        every(ms, act)
      })
    }
    every(50, () => this.#parts?.witness.look())
    every(250, () => this.#parts?.replicator.ticked(() => this.tab.links.length === 0))
  }

  get voters(): readonly ReplicaId[] {
    return this.#electorate
  }

  /** Opens the page again, over what it has stored. */
  on(): void {
    this.isOn = true
    this.tab.reopen()
    this.client = this.tab.client()
    this.#begin()
  }

  /** Without a word, as when a lid is shut. */
  async off(): Promise<void> {
    this.isOn = false
    for (const end of this.tab.links.splice(0)) end.close('off')
    await this.tab.replica.endWith([], 0 as Zxid)
  }

  #close(): void {
    this.#parts?.replicator.close()
    this.#parts?.witness.end('the page has ended')
    this.#parts = null
  }

  #begin(): void {
    const { replica, browser, disk } = this.tab
    const server = this.#server
    const copies = {
      keepCopy: async (zxid: Zxid, chunks: Iterable<Uint8Array>) => {
        disk.copies.push({ zxid, chunks: [...chunks] })
      },
    }
    const log = new ServerLogSync(replica, copies, ENSEMBLE, server, () => new Server())
    const platform = this.#time.platform()
    const witness = new Witness({ ensemble: ENSEMBLE, main: replica, server, browser, platform })
    const url = this.#url
    const replicator = new LogReplicator({
      servers: {
        get keepers() {
          return [url()]
        },
        // A server that is away is no error here.
        socket: () => new WebSocket(url()).on('error', () => undefined),
        hurry: false,
        status: [],
      },
      key: this.#key,
      ensemble: ENSEMBLE,
      now: () => performance.now(),
      replica: {
        nextRecord: (end, fromSnapshot) => log.next(end, fromSnapshot),
        setRecordsAside: (records) => log.setAside(records),
        lacksRecords: async (end) => log.lacks(end),
        takeRecords: (records) => log.take(records),
        vote: {
          browser,
          mayMove: () => this.moves,
          expectOthers: () => {
            this.moves = true
          },
          lost: () => void this.tab.notices.push('lost'),
          refused: (why) => void this.tab.notices.push(`refused: ${why}`),
          runWitness: async (end) => witness.start(end),
          nextWrite: (stored, room) => witness.next(stored, room),
          witnessHeard: async (asked, stored) => witness.heard(asked, stored),
          endWitness: async (reason) => witness.end(reason),
        },
      },
    })
    this.#parts = { log, witness, replicator }
    replicator.changed({ role: 'looking', serving: false, electorate: this.#electorate })
  }
}
