import type { Owner, World } from '../world.ts'

/** IP, UDP, DTLS and SCTP add so many bytes to each packet of at most PAYLOAD_BYTES. */
const HEADER_BYTES = 93
const PAYLOAD_BYTES = 1160
const withHeaders = (bytes: number): number => bytes + HEADER_BYTES * Math.ceil(bytes / PAYLOAD_BYTES)

/** A machine in virtual time, with one core, an uplink and a downlink. */
export class Device implements Owner {
  readonly boot = 0
  /** A device that has fallen silent does nothing any more. */
  frozen = false
  /** True if it is frozen only while its threads wait for a core. Its line then still receives. */
  isBusy = false
  readonly backlog: (() => void)[] = []
  readonly world: World
  /** The bytes that have left, with their headers. */
  sent = 0
  /** The same for the channels of files, without headers. */
  sentOfFiles = 0
  readonly #bytesPerMs: number
  #uplinkFreeAt = 0
  readonly #bytesPerMsDown: number
  #downlinkFreeAt = 0
  #speed = 1
  /** The work that is left of each computation, in milliseconds at speed 1, as of `#countedAt`. */
  readonly #running = new Map<() => void, number>()
  #countedAt = 0
  #cancelNext = (): void => {}

  constructor(world: World, mbit: number, mbitDown = Number.POSITIVE_INFINITY) {
    this.world = world
    this.#bytesPerMs = mbit * 125
    this.#bytesPerMsDown = mbitDown * 125
  }

  readonly after = (ms: number, then: () => void): (() => void) => {
    let isOn = true
    this.world.after(ms, this, () => isOn && then())
    return () => {
      isOn = false
    }
  }

  /** Queues a message on the uplink, and returns the milliseconds until it has left. */
  transmit(bytes: number): number {
    const onWire = withHeaders(bytes)
    this.sent += onWire
    this.#uplinkFreeAt = Math.max(this.#uplinkFreeAt, this.world.now) + onWire / this.#bytesPerMs
    return this.#uplinkFreeAt - this.world.now
  }

  /** Calls `arrive` when a message that has reached the downlink has passed it. */
  receive(bytes: number, arrive: () => void): void {
    if (this.#bytesPerMsDown === Number.POSITIVE_INFINITY) return arrive()
    this.#downlinkFreeAt = Math.max(this.#downlinkFreeAt, this.world.now) + withHeaders(bytes) / this.#bytesPerMsDown
    this.world.at(this.#downlinkFreeAt, this, arrive)
  }

  /** Lets a frozen device continue with everything that it has missed. */
  thaw(): void {
    this.frozen = false
    for (const run of this.backlog.splice(0)) this.world.after(0, this, run)
  }

  /** From now on its threads wait for a core half of the time, for a mean of `ms` each time. */
  makeBusy(ms: number): void {
    const toggle = (): void => {
      if (this.frozen) this.thaw()
      else this.frozen = true
      this.world.after(-ms * Math.log(1 - this.world.random('busy').real()), null, toggle)
    }
    this.isBusy = true
    toggle()
  }

  setSpeed(speed: number): void {
    this.#reschedule(() => {
      this.#speed = speed
    })
  }

  /** Uses the core for `ms` milliseconds at speed 1. Concurrent computations share it. */
  compute(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#reschedule(() => this.#running.set(resolve, ms))
      signal.addEventListener('abort', () => {
        if (this.#running.has(resolve)) this.#reschedule(() => this.#running.delete(resolve))
        reject(signal.reason)
      })
    })
  }

  #reschedule(change: () => void): void {
    const running = this.#running
    const done = ((this.world.now - this.#countedAt) * this.#speed) / running.size
    this.#countedAt = this.world.now
    for (const [finish, left] of running) {
      if (left - done > 1e-6) running.set(finish, left - done)
      else if (running.delete(finish)) finish()
    }
    change()
    this.#cancelNext()
    const next = (Math.min(...running.values()) * running.size) / this.#speed
    if (running.size > 0) this.#cancelNext = this.after(next, () => this.#reschedule(() => {}))
  }
}

/** One end of a data channel, with what `rtcByteChannel` uses of an RTCDataChannel. */
class ChannelEnd {
  readyState = 'open'
  readonly bufferedAmount = 0
  onmessage: ((event: { readonly data: unknown }) => void) | null = null
  onclose: (() => void) | null = null
  other: ChannelEnd = this
  isForFiles = false
  readonly #device: Device
  readonly #delay: number
  #arrivesAt = 0

  constructor(device: Device, delay: number) {
    this.#device = device
    this.#delay = delay
  }

  send(frame: Uint8Array | string): void {
    const data = typeof frame === 'string' ? frame : frame.slice().buffer
    if (this.isForFiles) this.#device.sentOfFiles += frame.length
    this.#deliver(this.#device.transmit(frame.length), frame.length, () => this.other.onmessage?.({ data }))
  }

  close(): void {
    this.readyState = 'closed'
    this.#deliver(0, 0, () => this.other.onclose?.())
  }

  #deliver(leavesIn: number, bytes: number, arrive: () => void): void {
    const { world } = this.#device
    this.#arrivesAt = Math.max(this.#arrivesAt, world.now + leavesIn + this.#delay)
    const receiver = this.other.#device
    world.at(this.#arrivesAt, receiver.isBusy ? null : receiver, () => receiver.receive(bytes, arrive))
  }
}

/** The two ends of a lossless data channel with this one-way delay in milliseconds. */
export function dataChannel(
  a: Device,
  b: Device,
  delay: number,
  isForFiles = false,
): readonly [RTCDataChannel, RTCDataChannel] {
  const [near, far] = [new ChannelEnd(a, delay), new ChannelEnd(b, delay)]
  near.other = far
  far.other = near
  near.isForFiles = isForFiles
  far.isForFiles = isForFiles
  return [near, far] as unknown as [RTCDataChannel, RTCDataChannel]
}
