import { Lifetime } from '../../../src/base/lifetime.ts'
import { NotKept } from '../../../src/member/server-log/sealed-log.ts'
import type { ServerLog } from '../../../src/member/server-log/server-log-chunk.ts'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import type { Node } from '../node.ts'
import type { LogServer, Refused } from './log-server.ts'
import { type ServerPath, Wire } from './server-path.ts'

/** No record has this name. */
const NONE = -1
/** After so many records the server's log is long. */
const LONG = 30

/** What the product's SealedLog is to a page, without seals and sockets. */
export class LogAtServer implements ServerLog {
  readonly #path: ServerPath
  readonly #browser: string
  readonly #snapshotParts: number
  #wire: Wire | null = null
  #last = 0
  /** Ends when all that was to be sent so far has left. */
  #sent: Promise<unknown> = Promise.resolve()
  #end: string | null = null
  others = false
  #records = 0
  #full = false
  readonly life = new Lifetime()

  private constructor(path: ServerPath, browser: string, snapshotParts: number) {
    this.#path = path
    this.#browser = browser
    this.#snapshotParts = snapshotParts
  }

  /** `snapshotParts`: a snapshot needs so many messages. */
  static async open(
    path: ServerPath,
    node: Node,
    url: string,
    over: AbortSignal,
    snapshotParts: number,
  ): Promise<LogAtServer> {
    const log = new LogAtServer(path, node.options.browser, snapshotParts)
    log.#wire = new Wire(path, node, url, () => log.close())
    over.addEventListener('abort', () => log.close(), { once: true })
    if (over.aborted) log.close()
    // The connection opens, and the server says what there is.
    await log.#ask(() => undefined)
    await log.#ask(() => undefined)
    const { last, end } = await log.#ask(({ state, end }) => ({ last: state.last, end }))
    log.#last = last
    log.#end = end
    return log
  }

  get empty(): boolean {
    return this.#last === 0
  }

  get long(): boolean {
    return this.#records > LONG
  }

  get room(): 'long' | 'full' | null {
    return this.long ? 'long' : this.#full ? 'full' : null
  }

  wholeEnd = async (): Promise<string | null> => this.#end

  async hold(): Promise<void> {
    await this.#sent
    this.#demand(await this.#ask((server, wire) => server.hold(wire, this.#last, this.#path.world.now)))
  }

  async append(record: ServerLogRecord, heard: ((asked: number) => Promise<number>) | null = null): Promise<void> {
    const sent = this.#sent.then(async () => {
      let latest = record.snapshot && heard !== null ? await heard(0) : 0
      for (let part = 1; record.snapshot && part < this.#snapshotParts; part++) {
        this.#demand(await this.#ask((server, wire) => server.heard(wire, this.#path.world.now)))
        if (heard !== null) latest = await heard(latest)
      }
      return { added: this.#ask((server, wire) => this.#add(server, wire, record)) }
    })
    // The next one may leave before this one is stored.
    this.#sent = sent.catch(() => undefined)
    const added = await (await sent).added
    if (typeof added !== 'number') return this.#demand(added)
    this.#end = record.end
  }

  /** At the server: the record names the one that this connection has sent before. */
  #add(server: LogServer, wire: Wire, record: ServerLogRecord): number | Refused {
    const added = server.add(wire, this.#last, record, this.#path.world.now)
    this.#last = typeof added === 'number' ? added : NONE
    return added
  }

  read = (): Promise<readonly ServerLogRecord[]> => this.#ask(({ state }) => state.records)

  close(): void {
    if (this.life.isOver) return
    this.life.end(new NotKept('closed'))
    this.#wire?.close()
  }

  #demand(refused: Refused | null): void {
    if (refused === null) return
    this.close()
    throw new NotKept(refused)
  }

  async #ask<T>(answer: (server: LogServer, wire: Wire) => T): Promise<T> {
    const said = new Promise<T>((resolve) => {
      const wire = this.#wire
      wire?.ask(
        (server) => {
          server.browsers.add(this.#browser)
          const { records } = server.state
          return {
            said: answer(server, wire),
            records: records.length,
            full: server.full,
            others: server.browsers.size > 1,
          }
        },
        ({ said, records, full, others }) => {
          this.#records = records
          this.#full = full
          this.others ||= others
          resolve(said)
        },
      )
    })
    return this.life.within(said)
  }
}
