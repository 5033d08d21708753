import type { LaneEnds, LinkEnds } from '../base/link.ts'
import { relay } from './relay.ts'

/**
 * A connection's data channels: `control` for protocol messages, `bulk` for snapshots, `files` for
 * task files, and `talk` for messaging between pages.
 */
export type Channels = Required<LinkEnds<RTCDataChannel>> & LaneEnds<RTCDataChannel, MessagePort>

/**
 * The ends of a connection as the replica's worker gets them. They are the data channels
 * themselves, MessagePorts through which the page relays the channels, or MessagePorts that lead
 * directly to the worker of another tab.
 */
export type WorkerEnds = LinkEnds<RTCDataChannel | MessagePort>

/**
 * Hands new data channels to the replica's worker. If the browser cannot transfer them, the worker
 * gets MessagePorts through which the page relays them. Ends that are already ports are passed
 * unchanged, and count as relayed.
 *
 * Browsers transfer a channel only within the event-loop task that created it. So this must be
 * called in that task, and `deliver` must post the ends to the worker synchronously.
 */
export async function transferChannels(
  channels: WorkerEnds,
  deliver: (ends: WorkerEnds) => Promise<void>,
): Promise<'transferred' | 'relayed'> {
  if (!areChannels(channels)) {
    await deliver(channels)
    return 'relayed'
  }
  try {
    await deliver(channels)
    return 'transferred'
  } catch (error) {
    // On DataCloneError nothing was transferred, so the page still owns the channels.
    if (!(error instanceof DOMException && error.name === 'DataCloneError')) throw error
  }
  const { control, bulk, files, talk } = channels
  await deliver({ control: relayed(control), bulk: relayed(bulk), files: relayed(files), talk: relayed(talk) })
  return 'relayed'
}

const areChannels = (ends: WorkerEnds): ends is Channels => 'readyState' in ends.control

/** Returns a port through which another thread can use the channel. It buffers incoming frames. */
export function relayed(channel: RTCDataChannel): MessagePort {
  const { port1, port2 } = new MessageChannel()
  relay(channel, port1)
  return port2
}
