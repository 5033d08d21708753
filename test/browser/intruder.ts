import { VERSION } from '../../src/base/build.ts'
import type { EnsembleId, LinkId, ReplicaId } from '../../src/base/ids.ts'
import type { LinkBinding } from '../../src/base/link.ts'
import { setUpSignaling } from '../../src/keeper/joining/page-signaling.ts'
import { Mesh } from '../../src/mesh/mesh.ts'
import { openRtcConnection } from '../../src/mesh/rtc-connection.ts'
import { openPeerLink } from '../../src/transport/open-peer-link.ts'
import type { PeerLink } from '../../src/transport/peer-link.ts'
import { rtcByteChannel } from '../../src/transport/rtc-byte-channel.ts'

export interface Held {
  readonly link: PeerLink
  /** Under the link: what is sent here goes out as it is. */
  readonly channel: RTCDataChannel
}

/**
 * In a page: somebody who knows the secret and means harm. It finds, connects and greets as a
 * member does, by the library's own parts, and holds its channels itself.
 */
export class Intruder {
  readonly links = new Map<ReplicaId, Held>()
  /** Why links ended, by member. */
  readonly ended = new Map<ReplicaId, string>()
  readonly #mesh: Mesh
  readonly #ticks: ReturnType<typeof setInterval>

  /** `alias`: what it says in its hello that it is. */
  static async enter(name: string, secret: Uint8Array, ensemble: string, voters: readonly number[], alias?: number) {
    const wires = await setUpSignaling({ ensemble: name, secret }, () => undefined)
    const intruder = new Intruder(wires, ensemble as EnsembleId, voters as readonly ReplicaId[], alias as ReplicaId)
    await intruder.#mesh.join()
    return intruder
  }

  private constructor(
    wires: Awaited<ReturnType<typeof setUpSignaling>>,
    ensemble: EnsembleId,
    voters: readonly ReplicaId[],
    alias: ReplicaId | undefined,
  ) {
    const self = Math.floor(Math.random() * 2 ** 52) as ReplicaId
    const hello = {
      ensemble,
      replica: alias ?? self,
      incarnation: Date.now() * 1000,
      version: VERSION,
      browser: 'elsewhere',
      build: 'intruder',
    }
    const binds = new Map<string, (binding: LinkBinding) => void>()
    this.#mesh = new Mesh(
      {
        topic: wires.topic,
        ensemble,
        self,
        incarnation: hello.incarnation,
        signaling: wires.signaling,
        iceServers: () => [],
        openConnection: openRtcConnection,
        now: () => performance.now(),
        random: () => Math.random(),
      },
      {
        addLink: async (peer, attempt, ends) => {
          const channel = (ends as { control: RTCDataChannel }).control
          const binding = new Promise<LinkBinding>((bind) => void binds.set(`${peer} ${attempt}`, bind))
          const key = wires.key?.link as Uint8Array
          const end = (reason: string): void => {
            this.links.delete(peer)
            this.ended.set(peer, reason)
            this.#mesh.linkClosed(peer, attempt, true)
          }
          const link = await openPeerLink(rtcByteChannel(channel), hello, {
            linkId: attempt as unknown as LinkId,
            secret: { key, nonce: crypto.getRandomValues(new Uint8Array(32)), binding },
          }).catch((error: unknown) => end(String(error)))
          if (!link) return
          link.onmessages = () => undefined
          link.onclose = end
          this.links.set(peer, { link, channel })
          this.#mesh.linkOpened(peer, attempt)
        },
        bindLink: (peer, attempt, binding) => binds.get(`${peer} ${attempt}`)?.(binding),
        signalled: () => undefined,
        otherEnsemble: () => undefined,
        notice: () => undefined,
      },
    )
    // It says that it votes, so that all voters take its calls.
    this.#mesh.statusChanged({ stands: 'votes', voters, leader: null, parent: null, wantedBy: null, serving: true })
    this.#ticks = setInterval(() => this.#mesh.ticked(), 50)
  }

  leave(): void {
    clearInterval(this.#ticks)
    this.#mesh.close()
  }
}
