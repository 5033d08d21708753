import type { Replica } from '../../../src/replica/replica.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { nextRecord } from '../../../src/replica/server-log/server-log-sync.ts'
import { Witness } from '../../../src/replica/server-log/witness.ts'
import type { Server } from '../../../src/sessions/server.ts'
import { ENSEMBLE } from './tabs.ts'
import type { VirtualTime } from './virtual-time.ts'

type Time = Pick<VirtualTime, 'after' | 'platform'>

/** A signaling server that keeps one log, and takes a record only from the page that wrote last. */
export class LogServer {
  records: ServerLogRecord[] = []
  /** How often its log has moved on. */
  writes = 0
  /** It answers nothing. */
  silent = false
  /** There is room only for what takes the vote away. */
  full = false
  /** The log has grown too long. The page that runs the witness reports that once. */
  long = false

  get end(): string | null {
    return this.records.at(-1)?.end ?? null
  }

  add(record: ServerLogRecord): void {
    this.records = record.snapshot ? [record] : [...this.records, record]
    this.writes++
  }
}

/** A page's side of the connection to that server. */
export class WitnessPage {
  readonly witness: Witness
  readonly #replica: Replica
  readonly #server: Server
  readonly #keeper: LogServer
  readonly #time: Time
  /** Milliseconds until the server has answered. */
  latency = 5
  /** The server's answers do not arrive yet. What follows leaves meanwhile. */
  late = false
  /** The number of the last write that the server has answered. */
  #answered = 0

  constructor(replica: Replica, server: Server, keeper: LogServer, time: Time) {
    this.#replica = replica
    this.#server = server
    this.#keeper = keeper
    this.#time = time
    const browser = replica.peer.options.browser
    this.witness = new Witness({ ensemble: ENSEMBLE, main: replica, server, browser, platform: time.platform() })
    const look = (): void => {
      this.witness.look()
      time.after(50, look)
    }
    look()
  }

  /** What the leader has committed. */
  write(): void {
    for (;;) {
      const record = nextRecord(this.#replica.peer, this.#server, ENSEMBLE, this.#keeper.end)
      if (record === null) return
      this.#keeper.add(record)
    }
  }

  /** Runs the witness until it ends. Returns false if it is of no use. */
  run(): boolean {
    if (!this.witness.start(this.#keeper.end, this.latency)) return false
    void this.#serve()
    return true
  }

  /** All answers that were late arrive at once. */
  arrive(): void {
    this.late = false
    this.witness.heard(0, this.#answered)
  }

  async #serve(): Promise<void> {
    const keeper = this.#keeper
    let known = keeper.writes
    for (;;) {
      const room = keeper.full ? 'full' : keeper.long ? 'long' : undefined
      keeper.long = false
      const next = await this.witness.next(0, room)
      if (next === null) return
      await new Promise<void>((resolve) => this.#time.after(this.latency, resolve))
      if (keeper.silent) return
      if (known !== keeper.writes) return this.witness.end('another page has written')
      if (next.record !== null) keeper.add(next.record)
      known = keeper.writes
      this.#answered = next.number
      if (!this.late) this.arrive()
    }
  }
}
