import { OPCODES, XIDS } from '../../jute/opcodes.ts'

/** Statistics of response times, in milliseconds. All values are 0 before the first answer. */
export class Latencies {
  last = 0
  max = 0
  #min = Number.POSITIVE_INFINITY
  #count = 0
  #sum = 0

  add(milliseconds: number): void {
    this.last = milliseconds
    this.#count++
    this.#sum += milliseconds
    this.#min = Math.min(this.#min, milliseconds)
    this.max = Math.max(this.max, milliseconds)
  }

  get min(): number {
    return this.#count === 0 ? 0 : this.#min
  }

  get average(): number {
    return this.#count === 0 ? 0 : this.#sum / this.#count
  }
}

/**
 * Packet counts and latencies over all connections of one listener, including closed ones.
 * ZooKeeper: ServerStats.
 */
export class Traffic {
  received = 0
  sent = 0
  readonly latency: Latencies = new Latencies()
}

/** The latest response on one connection, as the four-letter word `cons` shows it. */
export interface LastAnswer {
  /** ZooKeeper's short name of the request; `NA` before the first answer. */
  readonly operation: string
  /** The xid of the last answered request that had a regular xid. Pings have a reserved one. */
  readonly xid: number
  readonly zxid: bigint
  /** When the response was sent, in monotonic milliseconds. */
  readonly at: number
}

/** Counts one connection's packets, and measures how long each request waits for its answer. */
export class ConnectionTraffic {
  readonly latency: Latencies = new Latencies()
  readonly #traffic: Traffic
  /**
   * The unanswered requests by xid. Several may share an xid, as pings do. Those are answered in
   * the order in which they arrived.
   */
  readonly #unanswered = new Map<number, Unanswered[]>()
  received = 0
  sent = 0
  outstanding = 0
  /** The size of the requests without an answer, in bytes. */
  outstandingBytes = 0
  last: LastAnswer = { operation: 'NA', xid: 0, zxid: 0n, at: 0 }

  constructor(traffic: Traffic) {
    this.#traffic = traffic
  }

  /** Counts requests. `frame` holds whole packets. */
  requested(frame: Uint8Array, now: number): void {
    for (const { xid, type, bytes, end } of heads(frame)) {
      // The connect request and its answer have no header, and thus no xid.
      const connects = this.received === 0
      this.received++
      this.#traffic.received++
      // `acknowledge` and `resumeWatches` are Tabkeeper's extensions. The former is never answered.
      if (!connects && type === OPCODES.acknowledge) continue
      // A `resumeWatches` request may be split over several packets, of which only the last is
      // answered. A packet's final byte (`end`) is 0 if more packets follow.
      if (!connects && type === OPCODES.resumeWatches && end === 0) continue
      this.outstanding++
      this.outstandingBytes += bytes
      const key = connects ? CONNECT : xid
      const asked = { at: now, bytes, type: connects ? OPCODES.createSession : type }
      const waiting = this.#unanswered.get(key)
      if (waiting === undefined) this.#unanswered.set(key, [asked])
      else waiting.push(asked)
    }
  }

  /**
   * Counts responses and watch events. It matches each response with its request, to record the
   * latency, and updates `last`.
   */
  answered(frame: Uint8Array, now: number): void {
    let newest: { readonly operation: string; readonly start: number } | null = null
    let { xid: lastXid } = this.last
    for (const { xid, start } of heads(frame)) {
      const connects = this.sent === 0
      const key = connects ? CONNECT : xid
      this.sent++
      this.#traffic.sent++
      const waiting = key === XIDS.watchEvent ? undefined : this.#unanswered.get(key)
      const asked = waiting?.shift()
      if (waiting?.length === 0) this.#unanswered.delete(key)
      if (asked === undefined) continue
      this.outstanding--
      this.outstandingBytes -= asked.bytes
      this.latency.add(now - asked.at)
      this.#traffic.latency.add(now - asked.at)
      const operation = SHORT_NAMES.get(asked.type)
      if (operation === undefined) continue
      newest = { operation, start }
      if (!connects && xid >= 0) lastXid = xid
    }
    if (newest === null) return
    const { operation, start } = newest
    const zxid = operation === 'SESS' ? 0n : zxidAt(frame, start)
    this.last = { operation, xid: lastXid, zxid, at: now }
  }
}

interface Unanswered {
  readonly at: number
  readonly bytes: number
  readonly type: number
}

/** The key of the connect request. It equals no xid, because xids have 32 bits. */
const CONNECT = Number.MAX_SAFE_INTEGER

/**
 * The names of requests in ZooKeeper's `cons`, by opcode. Requests without a name do not appear
 * there as the last operation.
 */
const SHORT_NAMES: ReadonlyMap<number, string> = new Map([
  [OPCODES.createSession, 'SESS'],
  [OPCODES.closeSession, 'CLOS'],
  [OPCODES.ping, 'PING'],
  [OPCODES.create, 'CREA'],
  [OPCODES.create2, 'CREA'],
  [OPCODES.createContainer, 'CREA'],
  [OPCODES.createTTL, 'CREA'],
  [OPCODES.delete, 'DELE'],
  [OPCODES.setData, 'SETD'],
  [OPCODES.setACL, 'SETA'],
  [OPCODES.multi, 'MULT'],
  [OPCODES.multiRead, 'MLTR'],
  [OPCODES.sync, 'SYNC'],
  [OPCODES.exists, 'EXIS'],
  [OPCODES.getData, 'GETD'],
  [OPCODES.getACL, 'GETA'],
  [OPCODES.getChildren, 'GETC'],
  [OPCODES.getChildren2, 'GETC'],
  [OPCODES.getAllChildrenNumber, 'GETACN'],
  [OPCODES.getEphemerals, 'GETE'],
  [OPCODES.setWatches, 'SETW'],
  [OPCODES.setWatches2, 'SETW'],
  [OPCODES.addWatch, 'ADDW'],
  [OPCODES.checkWatches, 'CHKW'],
  [OPCODES.removeWatches, 'REMW'],
  [OPCODES.whoAmI, 'HOMI'],
])

interface Head {
  readonly xid: number
  readonly type: number
  readonly bytes: number
  /** The offset in the frame at which the packet's length prefix starts. */
  readonly start: number
  /** The value of the packet's last byte. */
  readonly end: number
}

function* heads(frame: Uint8Array): Generator<Head> {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength)
  for (let at = 0; at + 4 <= frame.length; at += 4 + view.getInt32(at)) {
    const int = (from: number): number => (from + 4 <= frame.length ? view.getInt32(from) : 0)
    const bytes = view.getInt32(at)
    yield { xid: int(at + 4), type: int(at + 8), bytes, start: at, end: frame[at + 3 + bytes] ?? 0 }
  }
}

/** Reads the zxid of the reply at `start`. It follows the length prefix and the xid. */
function zxidAt(frame: Uint8Array, start: number): bigint {
  const from = start + 8
  return from + 8 <= frame.length ? new DataView(frame.buffer, frame.byteOffset).getBigInt64(from) : 0n
}
