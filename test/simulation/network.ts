import type { LinkId, ReplicaId } from '../../src/base/ids.ts'
import { DecodeError } from '../../src/jute/reader.ts'
import { decodeMessage, encodeMessage } from '../../src/transport/codec.ts'
import type { PeerLink } from '../../src/transport/peer-link.ts'
import type { PeerAbout } from '../../src/zab/facts.ts'
import type { Message } from '../../src/zab/messages.ts'
import type { Forger } from './forger.ts'
import type { Random } from './random.ts'
import { Violation } from './violation.ts'
import type { Owner, World } from './world.ts'

/** More messages than any life needs. A higher number shows an endless exchange. */
const MESSAGES_MAX = 1_000_000

/** A replica's host as a link sees it. */
export interface Station extends Owner {
  readonly id: ReplicaId
  readonly about: PeerAbout
}

/**
 * One end of a link. Messages are encoded, delayed, and keep their order. While a direction is cut
 * they wait; when the connection resets they are lost.
 */
class End implements PeerLink {
  readonly id: LinkId
  readonly bufferedBytes = 0
  sent = 0
  received = 0
  onmessages: ((messages: readonly Message[]) => void) | null = null
  onclose: ((reason: string, bad: boolean) => void) | null = null
  readonly #wire: Wire
  readonly self: Station
  readonly other: Station
  lastAt = 0
  open = true
  /** Frames on their way to this end, in order. */
  readonly arriving: (readonly Uint8Array[])[] = []
  /** Frames that arrived before the host had this end. */
  readonly #early: (readonly Uint8Array[])[] = []
  #begun = false
  /** Messages that wait for the end of a stream that is still being sent. Null: there is none. */
  #afterStream: (readonly Message[] | Iterable<Message>)[] | null = null

  constructor(wire: Wire, link: LinkId, self: Station, other: Station) {
    this.#wire = wire
    this.id = link
    this.self = self
    this.other = other
  }

  get peer(): ReplicaId {
    return this.other.id
  }

  get about(): PeerAbout {
    return this.other.about
  }

  send(messages: readonly Message[]): void {
    if (this.#afterStream === null) return this.#send(messages)
    const free = messages.filter(mayOvertake)
    if (free.length > 0) this.#send(free)
    this.#afterStream.push(messages.filter((one) => !mayOvertake(one)))
  }

  #send(messages: readonly Message[]): void {
    if (messages.length === 0 || !this.open || !this.#wire.mayLeave(this, messages)) return
    this.sent += messages.length
    this.#wire.carry(
      this,
      this.#wire.forge(
        this,
        messages.map((message) => encodeMessage(message)),
      ),
    )
  }

  /** Heartbeats may overtake a stream; all other messages wait for its end. */
  sendStream(messages: Iterable<Message>): void {
    if (this.#afterStream !== null) return void this.#afterStream.push(messages)
    const source = messages[Symbol.iterator]()
    this.#afterStream = []
    const next = (): void => {
      if (!this.open) return void source.return?.()
      const { value, done } = source.next()
      if (done !== true) {
        this.#send([value])
        return this.#wire.later(this, next)
      }
      const waiting = this.#afterStream ?? []
      this.#afterStream = null
      for (const one of waiting) {
        if (Array.isArray(one)) this.send(one)
        else this.sendStream(one)
      }
    }
    next()
  }

  close(reason: string): void {
    if (!this.open) return
    this.open = false
    this.#wire.closed(this, reason)
  }

  deliver(frames: readonly Uint8Array[]): void {
    if (!this.open) return
    if (!this.#begun) return void this.#early.push(frames)
    this.received += frames.length
    let messages: Message[]
    try {
      messages = frames.map((frame) => decodeMessage(frame))
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      // As in FramedPeerLink: a bad frame ends this link and nothing else.
      this.close(`BadPeer: ${error.message}`)
      this.onclose?.(`BadPeer: ${error.message}`, true)
      return
    }
    this.onmessages?.(messages)
  }

  begin(): void {
    this.#begun = true
    for (const frames of this.#early.splice(0)) this.deliver(frames)
  }

  lost(reason: string): void {
    if (!this.open) return
    this.open = false
    this.onclose?.(reason, false)
  }
}

const mayOvertake = ({ kind }: Message): boolean => kind === 'ping' || kind === 'pong'

/** A link between two replicas: its two ends, and the frames on their way. */
class Wire {
  readonly ends: readonly [End, End]
  readonly #network: Network
  /** Frames that are held back while their direction is cut. */
  #held: { readonly from: End; readonly to: End; readonly frames: readonly Uint8Array[] }[] = []
  dead = false

  constructor(network: Network, a: Station, b: Station, links: readonly [LinkId, LinkId]) {
    this.#network = network
    this.ends = [new End(this, links[0], a, b), new End(this, links[1], b, a)]
  }

  /** Whether the messages are sent: a fault may strike first. */
  mayLeave(from: End, messages: readonly Message[]): boolean {
    this.#network.sent += messages.length
    if (this.#network.sent > MESSAGES_MAX) throw new Violation('I11', `${this.#network.sent} messages: a storm`)
    return this.#network.onSend(from.self.id, from.other.id, messages)
  }

  /** Sends the next piece of a stream: at once, or when there is room on the link. */
  later(end: End, next: () => void): void {
    const { world, pieceTakes } = this.#network
    if (pieceTakes === 0) next()
    else world.after(world.random('streams').exp(pieceTakes), end.self, next)
  }

  forge(from: End, frames: readonly Uint8Array[]): readonly Uint8Array[] {
    return this.#network.forger?.frames(from.self.id, from.other.id, frames) ?? frames
  }

  carry(from: End, frames: readonly Uint8Array[]): void {
    const to = this.#opposite(from)
    if (this.#network.isCut(from.self.id, to.self.id)) this.#held.push({ from, to, frames })
    else this.#schedule(from, to, frames)
  }

  #schedule(from: End, to: End, frames: readonly Uint8Array[]): void {
    const { world } = this.#network
    const at = Math.max(from.lastAt, world.now + this.#network.latency())
    from.lastAt = at
    to.arriving.push(frames)
    world.at(at, to.self, () => {
      const frames = to.arriving.shift()
      if (this.dead || frames === undefined) return
      world.note(frames.length + (frames[0]?.[0] ?? 0) * 31 + to.self.id)
      to.deliver(frames)
    })
  }

  /** Delivers what was held back in this direction, or in both. */
  heal(from: ReplicaId | null, to: ReplicaId | null): void {
    const held = this.#held
    this.#held = []
    for (const one of held) {
      if (from !== null && (one.from.self.id !== from || one.to.self.id !== to)) this.#held.push(one)
      else this.#schedule(one.from, one.to, one.frames)
    }
  }

  closed(end: End, reason: string): void {
    const other = this.#opposite(end)
    this.#network.world.after(this.#network.latency(), other.self, () => other.lost(reason))
    this.#network.remove(this)
  }

  #opposite(end: End): End {
    return end === this.ends[0] ? this.ends[1] : this.ends[0]
  }
}

/** All links between replicas, and their faults. */
export class Network {
  readonly world: World
  readonly #wires = new Set<Wire>()
  /** The number of cuts of each direction. */
  readonly #cuts = new Map<string, number>()
  forger: Forger | null = null
  /** The mean time until the next piece of a snapshot is sent, milliseconds. */
  pieceTakes = 0
  /** The number of messages in this life. */
  sent = 0
  /** Called before a replica sends. Returns false if the messages are not sent. */
  onSend: (from: ReplicaId, to: ReplicaId, messages: readonly Message[]) => boolean = () => true
  readonly #latencyMin: number
  readonly #latencyMean: number
  readonly #random: Random
  #nextLink = 1

  constructor(world: World, latencyMin: number, latencyMean: number) {
    this.world = world
    this.#random = world.random('net')
    this.#latencyMin = latencyMin
    this.#latencyMean = latencyMean
  }

  latency(): number {
    return this.#latencyMin + this.#random.exp(this.#latencyMean)
  }

  isCut(from: ReplicaId, to: ReplicaId): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(`${from} ${to}`)
  }

  connected(a: ReplicaId, b: ReplicaId): boolean {
    for (const { ends } of this.#wires) {
      const one = ends[0].self.id
      const other = ends[1].self.id
      if ((one === a || other === a) && (one === b || other === b) && ends[0].open && ends[1].open) return true
    }
    return false
  }

  /** Opens a new link. An older link of the same pair may still be half open. */
  connect(a: Station, b: Station, opened: (station: Station, link: PeerLink) => void): void {
    const wire = new Wire(this, a, b, [this.#nextLink++ as LinkId, this.#nextLink++ as LinkId])
    this.#wires.add(wire)
    for (const end of wire.ends) {
      this.world.after(this.latency(), end.self, () => {
        opened(end.self, end)
        end.begin()
      })
    }
  }

  remove(wire: Wire): void {
    this.#wires.delete(wire)
  }

  /**
   * From now on, messages of `from` do not reach `to`. Nothing is lost, and neither replica is
   * told.
   */
  cut(from: ReplicaId, to: ReplicaId): void {
    const way = `${from} ${to}`
    this.#cuts.set(way, (this.#cuts.get(way) ?? 0) + 1)
  }

  /** Ends one cut of this direction. When the last one ends, the held messages go on. */
  mend(from: ReplicaId, to: ReplicaId): void {
    const way = `${from} ${to}`
    const cuts = this.#cuts.get(way)
    if (cuts === undefined) return
    if (cuts > 1) return void this.#cuts.set(way, cuts - 1)
    this.#cuts.delete(way)
    for (const wire of this.#wires) wire.heal(from, to)
  }

  heal(): void {
    this.#cuts.clear()
    for (const wire of this.#wires) wire.heal(null, null)
  }

  /**
   * Breaks the connection: messages on their way are lost, and each side learns of it after a
   * while.
   */
  reset(a: ReplicaId, b: ReplicaId, noticed: () => number): void {
    for (const wire of this.#wires) {
      const ids = wire.ends.map((end) => end.self.id)
      if (!ids.includes(a) || !ids.includes(b)) continue
      wire.dead = true
      this.#wires.delete(wire)
      for (const end of wire.ends) this.world.after(noticed(), end.self, () => end.lost('reset'))
    }
  }

  /**
   * Ends all links of a replica whose process has ended. What it had sent may or may not arrive,
   * and each other replica notices after a while.
   */
  crashed(id: ReplicaId, noticed: () => number, arrives = false): void {
    for (const wire of this.#wires) {
      const dead = wire.ends.find((end) => end.self.id === id)
      if (dead === undefined) continue
      dead.open = false
      wire.dead = !arrives
      this.#wires.delete(wire)
      const other = wire.ends.find((end) => end !== dead) as End
      // Simultaneous events may come in any order, and the end must not overtake the last frames.
      const drainedAt = dead.lastAt + (arrives ? 1 : 0)
      this.world.at(Math.max(drainedAt, this.world.now + noticed()), other.self, () => other.lost('peer crashed'))
    }
  }
}
