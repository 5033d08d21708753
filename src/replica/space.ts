// Decides which writes a replica admits when its disk is nearly full.
//
// The reserve is 4 MB, and for each tab 150 bytes per node and 1,000 more per node of a task queue.
// Files leave 2 MB more. Locks, workers, running tasks and writes that add at most 512 bytes to a
// node may use it, down to 1.5 MB and the 150 bytes per node. Opening, reading and deleting need
// only the space of their own write. A checkpoint or a requeue writes the task's input again, and
// an overwrite its whole value.
//
// A transaction that begins with a deletion and adds at most 512 bytes per node on average, such as
// the split of a batch, needs the reserve, or up to 1.5 MB less while the tree is below about 1 MB.
//
// Some browsers free deleted data late. In Chromium, each lock that was taken occupies about 1.3 kB
// until then, so several hundred locks can leave no space for tasks if only 2.5 MB are free.

import type { ReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { isWitness } from '../base/witness-id.ts'
import type { ReplicaServer } from '../sessions/orders.ts'
import { bytesOfCopy, RESERVE_BYTES } from '../storage/copy-size.ts'
import type { TxnLog } from '../storage/txn-log.ts'
import type { Admit } from '../tree/growth.ts'
import { configOf } from '../zab/history.ts'
import type { Peer } from '../zab/peer.ts'

/** The bytes that the deletion of one znode adds to a log. */
const DELETION_BYTES = 150
/** The bytes that a task's lease, start and completion add to a log. */
const COMPLETION_BYTES = 1000
/** The parent of all task queues. Any znode below it may be a task that has yet to run. */
const QUEUES = '/tk/q'
/** The bytes that opening the logs and the snapshot of an emptied tree need together. */
const OPENING_BYTES = 1_500_000
/** With this many free bytes for each log, nothing is refused. It exceeds what can be in flight. */
const AMPLE_BYTES = 32_000_000
/** A replica measures only after so many bytes are written, so that taking a lock does not wait. */
const UNMEASURED_BYTES = 64_000
/** A measurement is repeated after this many milliseconds, and outdated after the second number. */
const MEASURE_MS = 500
const OUTDATED_MS = 1000
/** Where space is limited, it is also outdated by so many bytes, since files may have taken it. */
const OUTDATED_BYTES = 1_000_000
/** So many tabs may admit writes concurrently, before one of them sees those of the others. */
const WRITERS_MAX = 3
/** How often a full disk is measured while nothing is written, in milliseconds. */
const IDLE_MS = 4000
/** With fewer free bytes, a replica does not expect the entries that it has missed to fit. */
const FULL_BYTES = 3_000_000
/** With fewer free bytes, a replica without a vote takes no more writes from other devices. */
const EXHAUSTED_BYTES = 1_000_000
/** An admitted write that fails never reaches the log, so each tick scales its bytes by this. */
const DECAY = 0.95

export interface SpaceParts {
  readonly log: TxnLog
  readonly server: Pick<ReplicaServer, 'status' | 'nodesBelow'>
  readonly peer: Readonly<Peer>
  readonly now: () => number
  readonly onMeasured: () => void
  /** Called when a write is refused, once until there is room again. */
  readonly onFull: () => void
}

/**
 * Tracks the free space beside a replica's log, and keeps a *reserve* of it unused. Opening the
 * log, finishing tasks, deleting data and the snapshot that then frees the space all need to write
 * first. Writes that add no data may use the reserve down to its *floor*, which opening and
 * deleting need. Writes that move data must also leave room for the snapshot that frees their space.
 */
export class Space {
  /** The free bytes that files and growing writes must leave. */
  reserve: number = RESERVE_BYTES
  /** The number of open logs in this browser. Each of them stores every write. */
  logs = 1
  /** The free bytes at the last measurement. Infinite if there were more than anything needs. */
  measured: number = Number.POSITIVE_INFINITY
  /** True while requests must wait for a measurement, because a burst could take the reserve. */
  isUnknown = false
  #floor = OPENING_BYTES
  #snapshotBytes = 0
  readonly #parts: SpaceParts
  #measuredAt = Number.NEGATIVE_INFINITY
  #isMeasuring = false
  #hasRefused = false
  /** Running totals of the bytes passed to the log, of those on disk, and of those measured. */
  #issued: number
  #stored: number
  #counted = 0
  /** The bytes that clients have sent since the last measurement. */
  #received = 0
  /** For each gate, the bytes that it has admitted, and that have not reached the log yet. */
  readonly #gates: { ahead: number }[] = []

  /** `logBytes` is the size of the log when it was opened. */
  constructor(parts: SpaceParts, logBytes: number) {
    this.#parts = parts
    this.#issued = logBytes
    this.#stored = logBytes
  }

  get free(): number {
    return this.measured - this.logs * this.#unmeasured
  }

  get isShort(): boolean {
    return this.#hasRefused || this.free < this.reserve
  }

  get isExhausted(): boolean {
    return this.free < EXHAUSTED_BYTES
  }

  get isFull(): boolean {
    return this.free < FULL_BYTES
  }

  get #unmeasured(): number {
    return this.#issued - this.#counted
  }

  /** Returns the check for one place through which writes pass on their way to the log. */
  gate(place: 'tab' | 'leader'): Admit {
    const gate = { ahead: 0 }
    this.#gates.push(gate)
    return (bytes, growth) => {
      const writers = place === 'tab' ? Math.min(this.logs, WRITERS_MAX) : 1
      const spare = this.free - this.logs * writers * (gate.ahead + bytes) - this.reserve
      if (spare < 0) {
        const kind = growth()
        // A full device must be able to return its tasks, or the other devices would wait for it.
        const isExempt = kind === 'deleting' || (kind === 'releasing' && hasOtherDevice(this.#parts.peer))
        const usable =
          kind === 'moving' ? RESERVE_BYTES - OPENING_BYTES - this.#snapshotBytes : this.reserve - this.#floor
        if (kind === 'growing' || (!isExempt && spare < -usable)) {
          if (!this.#hasRefused) this.#parts.onFull()
          this.#hasRefused = true
          this.measureIfOlder(MEASURE_MS)
          return false
        }
      }
      gate.ahead += bytes
      return true
    }
  }

  issued(bytes: number): void {
    this.#issued += bytes
    for (const gate of this.#gates) gate.ahead = Math.max(0, gate.ahead - bytes)
  }

  stored(bytes: number): void {
    this.#stored += bytes
    if (this.#unmeasured > Math.max(UNMEASURED_BYTES, Math.min(AMPLE_BYTES, this.measured / this.logs) / 8))
      this.measureIfOlder(0)
  }

  /** Counts a client's frame, and starts a measurement if the frame must wait for one. */
  received(bytes: number): void {
    this.#received += bytes
    if (this.#received + this.#unmeasured <= 2 * UNMEASURED_BYTES) return
    const isLarge = this.logs * this.#received > OUTDATED_BYTES
    const isLimited = Number.isFinite(this.measured)
    if (this.measureIfOlder(isLarge && isLimited ? 0 : OUTDATED_MS)) return
    // Where space was ample, a small burst does not wait, because the reserve would survive it.
    this.isUnknown ||= isLarge || isLimited || !Number.isFinite(this.#measuredAt)
  }

  ticked(): void {
    for (const gate of this.#gates) gate.ahead *= DECAY
    // A write that another tab forwards does not wait for a measurement. So the last one must stay
    // current for as long as it could refuse a single write.
    const mayRefuse = this.#hasRefused || this.free < this.reserve + this.logs * LIMITS.packetBytesMax
    if (this.#unmeasured > UNMEASURED_BYTES) this.measureIfOlder(MEASURE_MS)
    else if (mayRefuse) this.measureIfOlder(IDLE_MS)
  }

  /** Returns true if the last measurement is recent enough. Otherwise it starts another one. */
  measureIfOlder(ms: number): boolean {
    const { log, server, peer, now, onMeasured } = this.#parts
    if (log.freeSpace === undefined || now() - this.#measuredAt < ms) return true
    if (this.#isMeasuring) return false
    const tree = server.status()
    const stored = this.#stored
    this.#isMeasuring = true
    this.logs = 1 + siblingsOf(peer).length
    const deleting = this.logs * tree.znodes * DELETION_BYTES
    const tasks = server.nodesBelow?.(QUEUES) ?? 0
    this.#floor = OPENING_BYTES + deleting
    this.reserve = RESERVE_BYTES + deleting + this.logs * tasks * COMPLETION_BYTES
    this.#snapshotBytes = bytesOfCopy(tree)
    // A snapshot may use the reserve.
    const wanted = Math.max(this.reserve, this.logs * this.#snapshotBytes) + this.logs * AMPLE_BYTES
    void log.freeSpace(wanted).then((free) => {
      this.measured = free < wanted ? free : Number.POSITIVE_INFINITY
      this.#counted = stored
      this.#received = 0
      this.#measuredAt = now()
      this.#isMeasuring = false
      this.isUnknown = false
      if (free >= Math.min(wanted, 2 * this.reserve)) this.#hasRefused = false
      onMeasured()
    })
    return false
  }
}

/** Returns the linked replicas other than the witness, whose log is at a signaling server. */
function pagesOf({ links, history }: Readonly<Peer>): ReplicaId[] {
  const config = configOf(history)
  return [...links.keys()].filter((id) => config === null || !isWitness(config.ensemble, id))
}

/** Returns the linked replicas whose logs are in this browser. */
export const siblingsOf = (peer: Readonly<Peer>): ReplicaId[] =>
  pagesOf(peer).filter((id) => peer.links.get(id)?.about.browser === peer.options.browser)

export const hasOtherDevice = (peer: Readonly<Peer>): boolean => pagesOf(peer).length > siblingsOf(peer).length

/** False also for an heir, because the holder of the only vote decides without it. */
export function isCounted({ history, options }: Readonly<Peer>): boolean {
  const config = configOf(history)
  return (config?.oldVoters ?? config?.voters ?? []).includes(options.id)
}
