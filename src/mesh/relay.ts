import { LIMITS } from '../base/limits.ts'

/** Returns a port through which another thread can use the channel. It buffers incoming frames. */
export function relayed(channel: RTCDataChannel): MessagePort {
  const { port1, port2 } = new MessageChannel()
  relay(channel, port1)
  return port2
}

/**
 * Relays frames between a data channel and the worker at the other end of `port`. This is for
 * browsers that cannot transfer the channel itself to the worker. When either side closes, so does
 * the other.
 *
 * There are three kinds of messages on the port (see transport/port-byte-channel.ts). An
 * ArrayBuffer is a frame, a number acknowledges that many bytes, and a string is the reason for
 * closing.
 */
function relay(channel: RTCDataChannel, port: MessagePort): void {
  /** The frames from the worker that have not been passed to the channel yet. */
  const waiting: ArrayBuffer[] = []
  /** The bytes that were posted to the worker and that it has not acknowledged yet. */
  let untaken = 0
  let open = true

  const end = (reason: string) => {
    if (!open) return
    open = false
    waiting.length = 0
    port.postMessage(reason)
    port.close()
    channel.close()
  }
  const pump = () => {
    let passed = 0
    try {
      while (channel.readyState === 'open' && channel.bufferedAmount < LIMITS.linkBufferedBytesMax) {
        const frame = waiting.shift()
        if (frame === undefined) break
        channel.send(frame)
        passed += frame.byteLength
      }
    } catch (error) {
      return end(`data channel cannot send: ${String(error)}`)
    }
    // Acknowledge only the bytes that the channel has taken. The worker then gets the same
    // backpressure as if it used the channel directly.
    if (passed > 0 && open) port.postMessage(passed)
  }

  channel.binaryType = 'arraybuffer'
  channel.bufferedAmountLowThreshold = LIMITS.linkBufferedBytesMax / 4
  channel.onopen = pump
  channel.onbufferedamountlow = pump
  channel.onclose = () => end('data channel closed')
  channel.onerror = () => end('data channel error')
  channel.onmessage = ({ data }: MessageEvent<unknown>) => {
    if (!open) return
    // The remote peer has sent text instead of a binary frame. Post null, which the worker treats
    // as a protocol violation: it closes the link and blames the peer.
    if (!(data instanceof ArrayBuffer)) return port.postMessage(null)
    const { byteLength } = data
    untaken += byteLength
    if (untaken > LIMITS.linkQueueBytesMax) return end('the worker is not reading its input')
    port.postMessage(data, [data])
  }
  port.onmessage = ({ data }: MessageEvent<unknown>) => {
    if (data instanceof ArrayBuffer) {
      waiting.push(data)
      pump()
    } else if (typeof data === 'number') untaken -= data
    else end(String(data))
  }
}
