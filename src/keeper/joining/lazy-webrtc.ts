import { type Connection, type OpenConnection, STEPS_MAX } from '../../mesh/connection.ts'
import type { Negotiation } from '../../signaling/signal.ts'
import { backgroundChunk } from '../lazy.ts'

/**
 * Opens connections over WebRTC, whose code is not here when a page is loaded: tabs of one browser
 * mostly link without it. `relayOnly`: see `openRelayedConnection`.
 */
export const lazyWebRtc =
  (relayOnly: boolean): OpenConnection =>
  (initiator, iceServers, events) => {
    let connection: Connection | null = null
    let open = true
    /** Those that came before the code was here. */
    const steps: Negotiation[] = []
    backgroundChunk().then(
      ({ openRelayedConnection, openRtcConnection }) => {
        if (!open) return
        connection = (relayOnly ? openRelayedConnection : openRtcConnection)(initiator, iceServers, events)
        for (const step of steps) connection.signal(step)
      },
      ({ message }: Error) => {
        if (open) events.onclose(message)
      },
    )
    return {
      signal: (step) => {
        if (connection !== null) connection.signal(step)
        else if (steps.length < STEPS_MAX) steps.push(step)
      },
      close: () => {
        open = false
        connection?.close()
      },
    }
  }
