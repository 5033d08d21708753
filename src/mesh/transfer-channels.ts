import type { LinkEnds } from '../base/link.ts'
import { relay } from './relay.ts'

/**
 * A connection's data channels: `control` for protocol messages, `bulk` for snapshots, `files` for
 * task files, and `talk` for messaging between pages.
 */
export type Channels = Required<LinkEnds<RTCDataChannel>>

/**
 * What the worker gets: the channels themselves, ports through which the page relays them, or ports
 * to the worker of another page.
 */
export type WorkerEnds = LinkEnds<RTCDataChannel | MessagePort>

/**
 * Hands new data channels to the replica's worker. If the browser cannot transfer them, the worker
 * gets MessagePorts through which the page relays them. Must be called in the task that created the
 * channels, because browsers refuse to transfer them later. `deliver` must post them synchronously.
 * Ends that are already ports are passed unchanged, and count as relayed.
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
