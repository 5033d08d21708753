import type { LaneEnds, LinkEnds } from '../base/link.ts'

/**
 * A connection's data channels: `control` for protocol messages, `bulk` for snapshots, `files` for
 * task files, and `talk` for messaging between pages.
 */
export type Channels = Required<LinkEnds<RTCDataChannel>> & LaneEnds<RTCDataChannel, MessagePort>

/**
 * The ends of a connection as the replica's worker gets them. They are the data channels
 * themselves, MessagePorts through which the page relays the channels, or MessagePorts of a link that
 * a signaling server relays.
 */
export type WorkerEnds = LinkEnds<RTCDataChannel | MessagePort>

/**
 * Hands new data channels to the replica's worker. If the browser cannot transfer them, the worker
 * gets the MessagePorts that `throughPage` returns. Ends that are already ports count as relayed.
 *
 * Browsers transfer a channel only within the event-loop task that created it. So this must be
 * called in that task, and `deliver` must post the ends to the worker synchronously.
 */
export async function transferChannels(
  channels: WorkerEnds,
  deliver: (ends: WorkerEnds) => Promise<void>,
  throughPage?: () => WorkerEnds,
): Promise<'transferred' | 'relayed'> {
  try {
    await deliver(channels)
    return 'readyState' in channels.control ? 'transferred' : 'relayed'
  } catch (error) {
    // On DataCloneError nothing was transferred, so the page still owns the channels.
    if (!throughPage || !(error instanceof DOMException && error.name === 'DataCloneError')) throw error
    await deliver(throughPage())
    return 'relayed'
  }
}
