import { STEPS_MAX } from '../../mesh/connection.ts'
import type { Negotiation } from '../../signaling/signal.ts'
import type { SignalServers } from '../../signaling/signal-servers.ts'
import type { ServerLink, ServerLinkParts } from './server-link.ts'

/**
 * How long WebRTC may look for a path after the other side's answer before the relay is tried too,
 * in milliseconds. A round trip to the signaling server is added.
 */
const HEAD_START = 400

/** The signaling servers. Their `links` is true while a connected one offers to relay links. */
export type LinkServers = Pick<SignalServers, 'links' | 'linkSockets' | 'roundTrip' | 'check'>

export type RelayedConnection = Pick<ServerLink, 'signal' | 'ticked' | 'keepAlive' | 'close'>

export const headStartOf = ({ roundTrip }: LinkServers): number => HEAD_START + roundTrip

/** Marks an answer, so that the dialer knows that it may race the relay with WebRTC. */
export const allowingParallel = (step: Negotiation): Negotiation =>
  step.type === 'answer' ? { ...step, parallel: true } : step

/** Opens a ServerLink, whose code is loaded on demand. The ports buffer what is sent meanwhile. */
export function openThroughServer(servers: LinkServers, parts: Omit<ServerLinkParts, 'sockets'>): RelayedConnection {
  let link: ServerLink | null = null
  let isClosed = false
  /** The negotiation steps that arrive while the code is loading. */
  const steps: Negotiation[] = []
  const close = (reason: string): void => {
    isClosed = true
    if (link !== null) return link.close(reason)
    for (const port of parts.ports) {
      port.postMessage(reason)
      port.close()
    }
  }
  import('./server-link.ts').then(
    ({ ServerLink }) => {
      if (isClosed) return
      link = new ServerLink({ ...parts, sockets: servers.linkSockets() })
      for (const step of steps.splice(0)) link.signal(step)
    },
    (error: unknown) => {
      if (isClosed) return
      close('no code')
      parts.onclose(`the code for links through a server could not be loaded: ${String(error)}`)
    },
  )
  return {
    signal: (step) => {
      if (link !== null) link.signal(step)
      else if (steps.length < STEPS_MAX) steps.push(step)
    },
    ticked: () => link?.ticked(),
    keepAlive: () => link?.keepAlive(),
    close,
  }
}
