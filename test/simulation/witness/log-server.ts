import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import type { Wire } from './server-path.ts'

/** The log belongs to the page that votes with it until it was silent for so many milliseconds. */
const HELD_MS = 2000

/** The log at one moment. `last` names its last record; 0: there is none. */
export interface KeptState {
  readonly records: readonly ServerLogRecord[]
  readonly last: number
}

export const NOTHING: KeptState = { records: [], last: 0 }

type Stored = (before: KeptState, after: KeptState, by: Wire) => void

export type Refused = 'moved' | 'held'

/** Gives each record a name that no other one has, at whichever server. */
export class Names {
  #last = 0
  next = (): number => ++this.#last
}

/**
 * One process of a signaling server that keeps one log: the rules of src/node/server-log/log-store.ts and
 * write-leases.ts, without seals. It takes a record only if that names the last one.
 */
export class LogServer {
  readonly url: string
  readonly #names: Names
  readonly #stored: Stored
  #state: KeptState
  /** All states that this folder has had. */
  readonly past: KeptState[]
  readonly browsers: Set<string>
  /** There is room only for what takes the vote away. */
  full = false
  /** The process has ended. */
  ended = false
  #holder: { readonly by: Wire; heardAt: number } | null = null

  /** `stored`: called with the log before and after each record. */
  constructor(url: string, names: Names, stored: Stored, state = NOTHING, before?: LogServer) {
    this.url = url
    this.#stored = stored
    this.#names = names
    this.#state = state
    this.past = [...(before?.past ?? []), state]
    this.browsers = new Set(before?.browsers)
  }

  /** The next process, over the same folder, or over `state`. `twin`: has backups, too. */
  again(state = this.#state, twin?: LogServer): LogServer {
    const next = new LogServer(this.url, this.#names, this.#stored, state, this)
    next.past.unshift(...(twin?.past ?? []))
    return next
  }

  get state(): KeptState {
    return this.#state
  }

  get end(): string | null {
    return this.#state.records.at(-1)?.end ?? null
  }

  /** The page is to write alone. Null: it does, and `after` still is the last record. */
  hold(by: Wire, after: number, now: number): Refused | null {
    if (this.#isHeld(by, now)) return 'held'
    if (after !== this.#state.last) return 'moved'
    this.#holder = { by, heardAt: now }
    return null
  }

  release(by: Wire): void {
    if (this.#holder?.by === by) this.#holder = null
  }

  /** The page has sent a part of a record. */
  heard(by: Wire, now: number): Refused | null {
    if (this.#isHeld(by, now)) return 'held'
    if (this.#holder?.by === by) this.#holder.heardAt = now
    return null
  }

  /** Returns the name of the new record, or why it was not taken. */
  add(by: Wire, after: number, record: ServerLogRecord, now: number): number | Refused {
    const refused = this.heard(by, now)
    if (refused !== null) return refused
    const before = this.#state
    if (after !== before.last || (before.records.length === 0 && !record.snapshot)) return 'moved'
    const records = record.snapshot ? [record] : [...before.records, record]
    this.#state = { records, last: this.#names.next() }
    this.past.push(this.#state)
    this.#stored(before, this.#state, by)
    return this.#state.last
  }

  #isHeld(by: Wire, now: number): boolean {
    return this.#holder !== null && this.#holder.by !== by && now - this.#holder.heardAt < HELD_MS
  }
}
