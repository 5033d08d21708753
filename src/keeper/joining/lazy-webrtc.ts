import { type Connection, type OpenConnection, STEPS_MAX } from '../../mesh/connection.ts'
import type { Negotiation } from '../../signaling/signal.ts'
import { loadChunk } from '../load-chunk.ts'

export const webRtcChunk = (): Promise<typeof import('../../mesh/rtc-connection.ts')> =>
  loadChunk('WebRTC', import('../../mesh/rtc-connection.ts'))

/**
 * Returns a factory of WebRTC connections that loads the WebRTC code lazily, because tabs of one
 * browser usually link without it. With `relayOnly`, connections use only TURN servers.
 */
export const lazyWebRtc =
  (relayOnly: boolean): OpenConnection =>
  (initiator, iceServers, events) => {
    let connection: Connection | null = null
    let open = true
    /** The negotiation steps that arrived before the code had loaded. */
    const steps: Negotiation[] = []
    webRtcChunk().then(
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
      iceFaults: () => connection?.iceFaults?.() ?? [],
      close: () => {
        open = false
        connection?.close()
      },
    }
  }
