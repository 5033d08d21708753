// The handshake between two replicas. Both sides run the same steps, whose messages are called
// greetings:
//
// 1. If the ensemble has a secret, send `challenge` with a nonce, and answer the peer's with
//    `proof`, an HMAC under the secret.
// 2. Send `hello`, which describes this replica: its id, ensemble, version and channels.
// 3. Answer the peer's hello with `accept` or `refuse`.
//
// Greetings travel on `control`, the link's main channel.
import { equalBytes } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import type { LinkId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import { type Further, type LinkBinding, mapFurther } from '../base/link.ts'
import { DecodeError } from '../jute/reader.ts'
import type { ByteChannel } from './byte-channel.ts'
import { FramedPeerLink } from './framed-peer-link.ts'
import { Assembler, FrameQueue } from './framing.ts'
import {
  checkHello,
  decodeGreeting,
  encodeGreeting,
  type Greeting,
  type HandshakeRefusal,
  type HelloChecks,
  isGreeting,
} from './hello.ts'
import { type LinkSecret, linkProof } from './link-proof.ts'
import type { Hello } from './peer-link.ts'

export interface PeerLinkOptions extends HelloChecks {
  readonly linkId: LinkId
  /**
   * Both sides prove that they know this secret before either sends its hello. If it is omitted, a
   * peer that has a secret is refused.
   */
  readonly secret?: LinkSecret
  /**
   * A second channel to the same peer, for streams such as snapshots. It is closed if the peer has
   * none.
   */
  readonly bulk?: ByteChannel
  /** Channels for files and for messaging between pages. Each is closed if the peer lacks it. */
  readonly further?: Further<ByteChannel>
  /**
   * The caller's deadline for the handshake. If it aborts before the handshake ends, the link is
   * closed.
   */
  readonly signal?: AbortSignal
}

/**
 * The maximum size of a handshake message, so that a peer cannot fill this side's memory before it
 * is accepted.
 */
const GREETING_BYTES_MAX = 8 * 1024

/** Both sides display `reason`, so it must be correct from either side. */
const refuseSecret = (reason: string): HandshakeRefusal => ({ kind: 'refuse', code: 'WrongSecret', reason })

/**
 * Performs the handshake with another replica: proves the secret, exchanges hellos, and resolves
 * once each side has accepted the other. Sets the channels' handlers before it returns.
 *
 * On failure it closes the link and rejects with a KeeperError: `WrongSecret`, `EnsembleMismatch`,
 * `UpdateNeeded`, `BadArguments` or `StorageFailed` (both sides get the same code);
 * `ConnectionLoss` (the link closed, or the peer broke the handshake protocol); `Timeout` or
 * `Aborted` (by the signal).
 */
export function openPeerLink(control: ByteChannel, self: Hello, options: PeerLinkOptions): Promise<FramedPeerLink> {
  return new Promise((resolve, reject) => {
    // Joins incoming frames into messages.
    const assembler = new Assembler(GREETING_BYTES_MAX)
    const { secret, bulk, further = {} } = options
    const others = [bulk, ...Object.values(further)].filter((channel) => channel !== undefined)
    // Our hello, with a flag for each optional channel and feature that this side has.
    const own: Hello = {
      ...self,
      bulk: bulk !== undefined,
      ...mapFurther((name) => name in further),
      flowControl: control.beginFlowControl !== undefined,
    }
    let peer: Hello | null = null
    let hasPeerProved = secret === undefined
    // The binding is both ends' DTLS fingerprints. A proof covers it, so that the proof is valid on
    // this connection only.
    let binding: LinkBinding | null = null
    let peerNonce: Uint8Array | null = null
    let peerProof: Uint8Array | null = null
    let expectedProof: Uint8Array | null = null
    let hasEnded = false
    /**
     * Frames on the other channels that arrived before the peer's `accept`. They can overtake it,
     * because there is no ordering between channels.
     */
    const early: { readonly channel: ByteChannel; readonly frame: Uint8Array }[] = []
    let earlyBytes = 0

    const send = (greeting: Greeting): void => {
      const queue = new FrameQueue(control.frameBytesMax)
      queue.push(encodeGreeting(greeting))
      for (let frame = queue.next(); frame !== null; frame = queue.next()) control.send(frame)
    }
    // Ends the handshake with either result, by removing its handlers.
    const stop = (): void => {
      hasEnded = true
      for (const channel of [control, ...others]) {
        channel.onframe = null
        channel.onclose = null
      }
      options.signal?.removeEventListener('abort', aborted)
    }
    const fail = (error: KeeperError): void => {
      stop()
      control.close(error.message)
      for (const channel of others) channel.close(error.message)
      reject(error)
    }
    const refuse = (refusal: HandshakeRefusal): void => {
      send(refusal)
      fail(new KeeperError(refusal.code, refusal.reason))
    }
    const aborted = (): void => {
      const cause: unknown = options.signal?.reason
      const late = cause instanceof Error && cause.name === 'TimeoutError'
      fail(new KeeperError(late ? 'Timeout' : 'Aborted', 'no handshake in time', { cause }))
    }

    /**
     * Sends our proof once both the binding and the peer's nonce are known. Called when either
     * arrives.
     */
    const prove = (): void => {
      if (secret === undefined || binding === null || peerNonce === null || hasEnded) return
      const terms = [binding, { mine: secret.nonce, theirs: peerNonce }] as const
      // Compute our proof and the one that we expect from the peer. The peer's hello cannot arrive
      // in the meantime, because a correct peer sends it only after receiving our proof.
      Promise.all([linkProof(secret.key, 'us', ...terms), linkProof(secret.key, 'them', ...terms)]).then(
        ([mac, theirs]) => {
          if (hasEnded) return
          expectedProof = theirs
          send({ kind: 'proof', mac })
          checkProof()
        },
        (error: unknown) => refuse(refuseSecret(`the secret cannot be proved: ${String(error)}`)),
      )
    }
    // Once the peer's proof and the expected one are both known, compares them and sends our hello.
    const checkProof = (): void => {
      if (peerProof === null || expectedProof === null) return
      if (!equalBytes(peerProof, expectedProof)) return refuse(refuseSecret('the secrets of the two sides differ'))
      hasPeerProved = true
      send({ kind: 'hello', hello: own })
    }
    /** Returns true if the handshake has ended, with either result. */
    const receive = (greeting: Greeting): boolean => {
      switch (greeting.kind) {
        case 'challenge':
          if (peerNonce !== null) throw new DecodeError('a second challenge')
          peerNonce = greeting.nonce
          if (secret === undefined) refuse(refuseSecret('only one of the two sides has a secret'))
          else prove()
          return hasEnded
        case 'proof':
          if (peerNonce === null || peerProof !== null) throw new DecodeError('a proof out of turn')
          peerProof = greeting.mac
          checkProof()
          return hasEnded
        case 'hello': {
          if (peer !== null) throw new DecodeError('a second hello')
          const refusal = hasPeerProved
            ? checkHello(self, greeting.hello, options)
            : refuseSecret('hello came without a proof of the secret')
          if (refusal !== null) {
            refuse(refusal)
            return true
          }
          peer = greeting.hello
          send({ kind: 'accept' })
          return false
        }
        case 'accept': {
          if (peer === null) throw new DecodeError('accepted before hello')
          stop()
          return true
        }
        case 'refuse':
          fail(new KeeperError(greeting.code, `refused by the peer: ${greeting.reason}`))
          return true
      }
    }

    control.onframe = (frame) => {
      try {
        const messages = assembler.take(frame)
        for (let i = 0; i < messages.length; i++) {
          const message = messages[i] as Uint8Array
          if (!isGreeting(message)) throw new DecodeError('a message before the handshake')
          const greeting = decodeGreeting(message)
          if (!receive(greeting)) continue
          if (greeting.kind === 'accept' && peer !== null) {
            // Success. Lift the size limit, keep the channels that both sides have, close the
            // others, and hand the rest of this frame's messages to the link.
            assembler.allow(LIMITS.messageBytesMax)
            const theirs = peer
            const both = mapFurther((name) => (theirs[name] === true ? further[name] : undefined))
            const channels = { control, bulk: (peer.bulk === true && bulk) || null, further: both }
            const used = [control, channels.bulk, ...Object.values(both)]
            for (const channel of others) if (!used.includes(channel)) channel.close('the peer has no such channel')
            if (peer.flowControl === true) for (const channel of used) channel?.beginFlowControl?.()
            resolve(new FramedPeerLink(channels, peer, options.linkId, assembler, messages.slice(i + 1)))
            // Replay early frames in a microtask, after the caller has set its handlers.
            queueMicrotask(() => {
              for (const { channel, frame } of early) channel.onframe?.(frame)
            })
          }
          return
        }
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error
        fail(new KeeperError('ConnectionLoss', `bad handshake: ${error.message}`, { cause: error }))
      }
    }
    control.onclose = (reason) =>
      fail(new KeeperError('ConnectionLoss', `closed before the handshake ended: ${reason}`))
    for (const channel of others) {
      channel.onclose = control.onclose
      // The peer may send on these channels once it has our `accept`, which we send when its hello
      // arrives. So frames after its hello are buffered, and a frame before it is an error.
      channel.onframe = (frame) => {
        earlyBytes += frame.length
        if (peer !== null && earlyBytes <= LIMITS.linkBufferedBytesMax) return void early.push({ channel, frame })
        fail(new KeeperError('ConnectionLoss', 'bad handshake: a stream began before it ended'))
      }
    }
    if (options.signal?.aborted === true) return aborted()
    options.signal?.addEventListener('abort', aborted)
    if (secret === undefined) return send({ kind: 'hello', hello: own })
    send({ kind: 'challenge', nonce: secret.nonce })
    secret.binding.then(
      (known) => {
        binding = known
        prove()
      },
      (cause: unknown) => {
        if (!hasEnded)
          fail(
            new KeeperError(
              'ConnectionLoss',
              `the secret cannot be proved without a description of the connection: ${cause}`,
              { cause },
            ),
          )
      },
    )
  })
}
