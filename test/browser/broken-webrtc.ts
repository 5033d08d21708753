// The ways in which WebRTC fails in a page. Browsers and their network traffic stay real.
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import type { Page } from './fixtures.ts'

declare global {
  interface Window {
    portThroughFirewall(port: number): Promise<number>
  }
}

const HOST = '127.0.0.1'

/** Forwards all UDP of a page's WebRTC connections, as far as `passes` allows. */
export class Firewall {
  passes: 'all' | 'STUN' | 'nothing' = 'all'
  dropped = 0
  readonly #sockets: Socket[] = []

  /** Hides the page's own candidates, and redirects those of its peers to this firewall. */
  async surround(page: Page): Promise<void> {
    await page.exposeFunction('portThroughFirewall', (port: number) => this.#forwardTo(port))
    await page.evaluate(hideCandidates)
    await page.evaluate((host) => {
      const { addIceCandidate } = Object.getPrototypeOf(RTCPeerConnection.prototype)
      RTCPeerConnection.prototype.addIceCandidate = async function (given?: RTCIceCandidateInit | null) {
        const [, head, port] = /^(.* udp \d+) [\d.]+ (\d+) /.exec(given?.candidate ?? '') ?? []
        if (port === undefined) return
        const candidate = `${head} ${host} ${await window.portThroughFirewall(Number(port))} typ host`
        await addIceCandidate.call(this, { candidate, sdpMLineIndex: 0 })
      }
    }, HOST)
  }

  close(): void {
    for (const socket of this.#sockets.splice(0)) socket.close()
  }

  async #forwardTo(outside: number): Promise<number> {
    const socket = createSocket('udp4').unref()
    let inside = outside
    socket.on('message', (datagram, { port }) => {
      if (port !== outside) inside = port
      // The first byte of a STUN message is below 4 (RFC 7983).
      const isPassed = this.passes === 'all' || (this.passes === 'STUN' && datagram.readUInt8(0) < 4)
      if (isPassed) socket.send(datagram, port === outside ? inside : outside, HOST)
      else this.dropped += 1
    })
    await once(socket.bind(0, HOST), 'listening')
    this.#sockets.push(socket)
    return socket.address().port
  }
}

/** Runs in a page, which then neither sends nor takes candidates, but still gathers them. */
export function hideCandidates(): void {
  const without = ({ type, sdp = '' }: RTCSessionDescriptionInit) =>
    new RTCSessionDescription({ type, sdp: sdp.replace(/^a=candidate.*\r\n/gm, '') })
  const own = RTCPeerConnection.prototype
  window.RTCPeerConnection = class extends RTCPeerConnection {
    override async addIceCandidate(): Promise<void> {}
    override setRemoteDescription(description: RTCSessionDescriptionInit): Promise<void> {
      return super.setRemoteDescription(without(description))
    }
  }
  Object.defineProperties(RTCPeerConnection.prototype, {
    onicecandidate: { set: () => undefined },
    localDescription: {
      get() {
        const description = Reflect.get(own, 'localDescription', this)
        return description && without(description)
      },
    },
  })
}

/** Runs in a page. */
export function removeWebRtc(): void {
  for (const name of Object.getOwnPropertyNames(window))
    if (/^(webkit)?RTC/.test(name)) Reflect.deleteProperty(window, name)
}

export const FAULTS: Readonly<Record<string, (page: Page, firewall: Firewall) => Promise<void>>> = {
  'is absent': (page) => page.evaluate(removeWebRtc),
  throws: (page) =>
    page.evaluate(() => {
      RTCPeerConnection.prototype.createDataChannel = () => {
        throw new Error('blocked')
      }
    }),
  // The library would leave this URL out. Here it reaches the constructor, which throws.
  'refuses its configuration': (page) =>
    page.evaluate(() => {
      window.RTCPeerConnection = class extends RTCPeerConnection {
        constructor() {
          super({ iceServers: [{ urls: 'turn:127.0.0.1' }] })
        }
      }
    }),
  hangs: (page) =>
    page.evaluate(() => {
      RTCPeerConnection.prototype.setLocalDescription = () => new Promise(() => undefined)
    }),
  'has no candidates': (page) => page.evaluate(hideCandidates),
  'gets no DTLS through': (page, firewall) => {
    firewall.passes = 'STUN'
    return firewall.surround(page)
  },
  'dies later': (page, firewall) => firewall.surround(page),
}
