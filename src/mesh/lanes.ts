import { debug, swallow } from '../base/debug.ts'
import type { FromLanes, ToLanes } from '../base/link.ts'
import { parseNegotiation } from '../signaling/parse-signal.ts'
import { STEPS_MAX } from './connection.ts'
import { LanePolicy } from './lane-policy.ts'

/** Lanes are opened and closed in groups of this size. */
const GROUP_LANES = 8
/** A link adds no group once it has this many, whichever side has opened them. */
const LINK_GROUPS_MAX = 3
/** The budget of all pages of this origin in the browser. Each group holds one of so many locks. */
export const DEVICE_GROUPS_MAX = 6
/** A group is closed unless half of its lanes connect within this many milliseconds. */
const CONNECT_WITHIN = 10_000
/** All lanes are closed when they have been unused for this many milliseconds. */
const IDLE_MS = 20_000

export interface LanesParts {
  /** Leads to the link's StripedChannel in the worker. */
  readonly port: Pick<MessagePort, 'postMessage'>
  /** True on the side that has dialed the link. */
  readonly initiator: boolean
  readonly iceServers: readonly RTCIceServer[]
  readonly connect: (config: RTCConfiguration) => RTCPeerConnection
  /** Resolves with false if the link goes through a TURN server. */
  readonly isDirect: () => Promise<boolean>
}

interface Group {
  readonly connections: RTCPeerConnection[]
  /** Resolves when the connections exist, or the group is closed. */
  readonly ready: Promise<void>
  readonly closed: AbortController
  steps: number
}

/**
 * Opens and closes a link's *lanes*: additional WebRTC connections for files. Their channels move
 * into the worker (transport/striped-channel.ts). They are negotiated over the link itself, which
 * authenticates their certificates. A message is the JSON of `{ group, lane, step }`, or of
 * `{ group }` to close a group. Each side numbers its groups upwards, the dialer with odd numbers.
 */
export class Lanes {
  readonly #parts: LanesParts
  readonly #policy = new LanePolicy()
  readonly #groups = new Map<number, Group>()
  /** The numbers of the groups that this side and the other one have opened last. */
  #own: number
  #theirs = 0
  #idleTimer: ReturnType<typeof setTimeout> | undefined

  constructor(parts: LanesParts) {
    this.#parts = parts
    this.#own = parts.initiator ? 1 : 0
  }

  /** Handles a message of the worker. */
  handle(message: ToLanes): void {
    clearTimeout(this.#idleTimer)
    this.#idleTimer = setTimeout(() => this.close(), IDLE_MS)
    if (message === null) return
    // A lane whose negotiation fails never opens, and so carries nothing.
    if (typeof message === 'string') return void this.#negotiate(message).catch(swallow())
    const decision = this.#policy.measured(message, this.#groups.size < LINK_GROUPS_MAX, performance.now())
    if (decision !== null) debug?.('link', `lanes: ${decision} at ${Math.round(message.bytes / message.ms)} kB/s`)
    if (decision === 'undo') this.#close(this.#own)
    if (decision !== 'add') return
    this.#own += 2
    this.#open(this.#own, true)
  }

  /** Closes all lanes synchronously. */
  close(): void {
    clearTimeout(this.#idleTimer)
    for (const group of this.#groups.keys()) this.#close(group)
  }

  async #negotiate(text: string): Promise<void> {
    const { group: number, lane, step: given } = JSON.parse(text)
    const step = parseNegotiation(given)
    if (step === null || step.type === 'socket') return this.#close(number)
    if (number > this.#theirs && number % 2 === 1 - (this.#own % 2)) {
      this.#theirs = number
      this.#open(number, false)
    }
    const group = this.#groups.get(number)
    if (group === undefined || ++group.steps > GROUP_LANES * STEPS_MAX) return
    await group.ready
    const connection = group.connections[Number(lane)]
    if (connection === undefined) return
    if (step.type === 'candidate') return connection.addIceCandidate(step.candidate)
    await connection.setRemoteDescription({ type: step.type, sdp: step.sdp })
    if (step.type === 'offer') await this.#describe(number, lane, connection)
  }

  #open(number: number, isOwn: boolean): void {
    const closed = new AbortController()
    const connections: RTCPeerConnection[] = []
    const isUp = (): boolean =>
      2 * connections.filter(({ connectionState }) => connectionState === 'connected').length >= GROUP_LANES
    const connect = async (): Promise<void> => {
      const isAllowed = (await this.#parts.isDirect()) && (await holdBudget(closed.signal))
      if (!isAllowed || closed.signal.aborted) return this.#close(number)
      for (let lane = 0; lane < GROUP_LANES; lane++) {
        const connection = this.#parts.connect({ iceServers: withoutTurn(this.#parts.iceServers) })
        connections.push(connection)
        const id = laneId(number, lane)
        const channel = connection.createDataChannel('tabkeeper lane', { negotiated: true, id: 0, ordered: false })
        this.#post({ id, channel }, [channel])
        connection.onicecandidate = ({ candidate }) => {
          if (candidate !== null)
            this.#post(JSON.stringify({ group: number, lane, step: { type: 'candidate', candidate } }))
        }
        connection.onconnectionstatechange = () => {
          if (connection.connectionState === 'failed') this.#post({ id })
          if (number === this.#own && isUp()) this.#policy.connected()
        }
        if (isOwn) this.#describe(number, lane, connection).catch(swallow())
      }
    }
    const timer = setInterval(() => isUp() || this.#close(number), CONNECT_WITHIN)
    closed.signal.addEventListener('abort', () => clearInterval(timer))
    this.#groups.set(number, { connections, closed, steps: 0, ready: connect().catch(() => this.#close(number)) })
  }

  async #describe(group: number, lane: number, connection: RTCPeerConnection): Promise<void> {
    await connection.setLocalDescription()
    this.#post(JSON.stringify({ group, lane, step: connection.localDescription }))
  }

  #close(number: number): void {
    const group = this.#groups.get(number)
    if (group === undefined) return
    this.#groups.delete(number)
    group.closed.abort()
    for (const [lane, connection] of group.connections.entries()) {
      // A channel may fire no event when its own page closes the connection.
      this.#post({ id: laneId(number, lane) })
      connection.close()
    }
    this.#post(JSON.stringify({ group: number }))
    if (number === this.#own) this.#policy.failed(performance.now())
  }

  #post(message: FromLanes<RTCDataChannel>, transfer: Transferable[] = []): void {
    this.#parts.port.postMessage(message, transfer)
  }
}

const laneId = (group: number, lane: number): string => `${group} ${lane}`

/** Holds a share of the budget until `signal` aborts. Resolves with false if none is free. */
async function holdBudget(signal: AbortSignal): Promise<boolean> {
  for (let share = 0; share < DEVICE_GROUPS_MAX; share++) {
    const isHeld = await new Promise<boolean>((resolve, reject) => {
      const hold = async (lock: Lock | null): Promise<void> => {
        resolve(lock !== null)
        if (lock !== null && !signal.aborted) await new Promise((release) => signal.addEventListener('abort', release))
      }
      navigator.locks.request(`tabkeeper lanes ${share}`, { ifAvailable: true }, hold).catch(reject)
    })
    if (isHeld) return true
  }
  return false
}

/**
 * A connection makes allocations at its TURN servers even if it ends up direct, so lanes would use
 * up the quota. They use those servers only for STUN.
 */
const withoutTurn = (servers: readonly RTCIceServer[]): RTCIceServer[] =>
  servers
    .flatMap(({ urls }) => urls)
    .flatMap((url) => /^(?:stun|turn):([^?]+)(?:\?transport=udp)?$/.exec(url)?.[1] ?? [])
    .map((address) => ({ urls: `stun:${address}` }))
