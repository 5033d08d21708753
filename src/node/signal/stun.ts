// A STUN responder (RFC 8489). It answers only binding requests, by which a device learns the
// address that its router has given it.

import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { swallow } from '../../base/debug.ts'
import { RateLimit, RatesByAddress } from '../../server/rate-limit.ts'
import type { Refusals } from '../../server/refusals.ts'
import { type Address, dialFailure, plainAddress } from '../net/address.ts'

const HEADER_BYTES = 20
const BINDING_REQUEST = 0x0001
const BINDING_SUCCESS = 0x0101
const MAGIC_COOKIE = 0x2112a442
const XOR_MAPPED_ADDRESS = 0x0020

/** The responses per second. They are limited because the sender of a datagram can be forged. */
const RATE = { perAddress: 100, inAll: 10_000 } as const
const BURST_SECONDS = 5
/**
 * How often the addresses without a socket are tried, in milliseconds. The previous process may
 * still have had the port, or the machine may have got another address.
 */
const RETRY_EVERY = 5000

/** Returns the response to a datagram from this address, or null if it is no binding request. */
export function bindingResponse(datagram: Uint8Array, { host, port }: Address): Uint8Array | null {
  const request = Buffer.from(datagram.buffer, datagram.byteOffset, datagram.length)
  if (request.length < HEADER_BYTES || request.length % 4 !== 0) return null
  if (request.readUInt16BE(0) !== BINDING_REQUEST || request.readUInt32BE(4) !== MAGIC_COOKIE) return null
  if (request.readUInt16BE(2) !== request.length - HEADER_BYTES) return null
  const address = bytesOf(plainAddress(host))
  const response = Buffer.alloc(HEADER_BYTES + 8 + address.length)
  response.writeUInt16BE(BINDING_SUCCESS, 0)
  response.writeUInt16BE(response.length - HEADER_BYTES, 2)
  // The cookie and the transaction id are echoed, and they also mask the address.
  const mask = request.subarray(4, HEADER_BYTES)
  response.set(mask, 4)
  const attribute = response.subarray(HEADER_BYTES)
  attribute.writeUInt16BE(XOR_MAPPED_ADDRESS, 0)
  attribute.writeUInt16BE(attribute.length - 4, 2)
  attribute.writeUInt16BE(address.length === 4 ? 1 : 2, 4)
  attribute.writeUInt16BE(port ^ mask.readUInt16BE(0), 6)
  for (const [i, byte] of address.entries()) attribute[8 + i] = byte ^ mask.readUInt8(i)
  return response
}

function bytesOf(ip: string): readonly number[] {
  const ofGroup = (group: string): number[] =>
    group.includes('.') ? group.split('.').map(Number) : [...Buffer.from(group.padStart(4, '0'), 'hex')]
  const halves = ip.replace(/%.*/, '').split('::')
  const [head = [], tail] = halves.map((half) => half.split(':').filter(Boolean).flatMap(ofGroup))
  return tail === undefined ? head : [...head, ...new Uint8Array(16 - head.length - tail.length), ...tail]
}

async function bind({ host, port }: Address): Promise<Socket> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4').unref()
  try {
    await once(socket.bind(port, host), 'listening')
    return socket
  } catch (error) {
    socket.close()
    throw error
  }
}

/**
 * Returns the addresses that a wildcard stands for. Each needs its own socket, because a response
 * must come from the address that got the request (RFC 8489, 6.3.1.2), or routers drop it.
 */
function addressesOf(host: string): readonly string[] {
  if (host !== '::' && host !== '0.0.0.0') return [host]
  try {
    const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? [])
    // Only link-local addresses have a scope.
    return all.filter((one) => one.family === 'IPv4' || (host === '::' && !one.scopeid)).map(({ address }) => address)
  } catch {
    // A sandbox may forbid listing the interfaces.
    return ['0.0.0.0']
  }
}

export class StunResponder {
  readonly #refusals: Refusals
  readonly #byAddress = new RatesByAddress(RATE.perAddress, RATE.perAddress * BURST_SECONDS)
  readonly #inAll = new RateLimit(RATE.inAll, RATE.inAll * BURST_SECONDS, performance.now())
  readonly #sockets = new Map<string, Socket>()
  #retry: NodeJS.Timeout | undefined
  #isFailing = false
  #isClosed = false
  /** Resolves after the first attempt to bind the port, whatever its outcome. */
  readonly attempted: Promise<void>
  /**
   * The port to announce. A busy one is announced too, because its owner is usually another process
   * of this server, or coturn, and both answer STUN.
   */
  port: number | undefined

  /** A number is a port on all interfaces. */
  constructor(at: number | Address, refusals: Refusals, notice: (message: string) => void) {
    this.#refusals = refusals
    this.attempted = this.#listen(typeof at === 'number' ? { host: '::', port: at } : at, notice)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#retry)
    for (const socket of this.#sockets.values()) socket.close()
    this.#sockets.clear()
  }

  async #listen(at: Address, notice: (message: string) => void): Promise<void> {
    const errors: NodeJS.ErrnoException[] = []
    const hosts = addressesOf(at.host)
    for (const [host, socket] of this.#sockets) if (!hosts.includes(host) && this.#sockets.delete(host)) socket.close()
    for (const host of hosts)
      if (!this.#sockets.has(host))
        await this.#serve({ host, port: this.port ?? at.port }).catch((error) => errors.push(error))
    if (this.#isClosed) return this.close()
    const busy = errors.find(({ code }) => code === 'EADDRINUSE')
    if (busy !== undefined) this.port ??= at.port
    // A single address may be unusable, as a new IPv6 address is at first.
    const failure = this.#sockets.size === 0 ? errors[0] : busy
    if (failure !== undefined && !this.#isFailing)
      notice(
        `This process cannot answer STUN at UDP port ${at.port}, and keeps trying (stun, --stun): ${dialFailure(failure)}`,
      )
    if (failure === undefined && this.#isFailing) notice(`This process now answers STUN at UDP port ${this.port}.`)
    this.#isFailing = failure !== undefined
    this.#retry = setTimeout(() => void this.#listen(at, notice), RETRY_EVERY).unref()
  }

  async #serve(at: Address): Promise<void> {
    const socket = await bind(at)
    this.#sockets.set(at.host, socket)
    this.port = socket.address().port
    socket.on('message', (datagram, sender) => this.#received(socket, datagram, sender))
    // An error concerns one datagram, and the device repeats its request.
    socket.on('error', swallow())
  }

  #received(socket: Socket, datagram: Uint8Array, { address, port }: RemoteInfo): void {
    const response = bindingResponse(datagram, { host: address, port })
    // `send` would throw for port 0.
    if (response === null || port === 0) return
    const now = performance.now()
    if (this.#byAddress.take(address, now) && this.#inAll.take(1, now)) socket.send(response, port, address)
    else this.#refusals.note('stunRate', `Too many STUN requests arrive, so some are dropped, also from ${address}.`)
  }
}
