import type { Port } from './port-byte-channel.ts'

type Name = 'control' | 'bulk' | 'talk'

/** A port's message, with its number among all that its sender has posted on this link. */
type Frame = readonly [number: number, port: Name, message: unknown]

/** Tells the other side that this one listens. Each side posts it first, and answers it once. */
const LISTENING = 'listening'

/**
 * Opens the ports of a link between two workers of one browser, over the BroadcastChannel that
 * `token` names. Closing `control` closes that channel.
 *
 * Unlike a MessagePort, a BroadcastChannel drops what is posted before the other side listens, and
 * WebKit's continues with a gap after its network process has died. So frames wait for the other
 * side, and are numbered. A gap is a `messageerror` on all ports. They share one sequence, so that
 * the next heartbeat also reveals the loss of another port's last frame.
 */
export function broadcastPorts(token: string): Readonly<Record<Name, Port>> {
  let channel: BroadcastChannel | null = new BroadcastChannel(`tabkeeper-link:${token}`)
  /** Null once the other side listens. */
  let waiting: Frame[] | null = []
  let sent = 0
  let received = 0
  const portOf = (name: Name): Port => ({
    onmessage: null,
    onmessageerror: null,
    addEventListener: () => undefined,
    postMessage(message) {
      const frame: Frame = [sent++, name, message]
      if (waiting === null) channel?.postMessage(frame)
      // The caller may free its buffer as soon as this returns.
      else waiting.push(structuredClone(frame))
    },
    close() {
      if (name !== 'control') return
      channel?.close()
      channel = null
    },
  })
  const ports = { control: portOf('control'), bulk: portOf('bulk'), talk: portOf('talk') }
  const fail = (): void => {
    for (const port of Object.values(ports)) port.onmessageerror?.(undefined as never)
  }
  channel.onmessageerror = fail
  channel.onmessage = ({ data }: MessageEvent<Frame | typeof LISTENING>) => {
    if (waiting !== null) for (const message of [LISTENING, ...waiting]) channel?.postMessage(message)
    waiting = null
    if (data === LISTENING) return
    const [number, name, message] = data
    if (number !== received) return fail()
    received += 1
    ports[name].onmessage?.({ data: message })
  }
  channel.postMessage(LISTENING)
  return ports
}
