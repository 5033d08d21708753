import { LIMITS } from '../base/limits.ts'

/**
 * Relays frames between a data channel that the browser cannot transfer and the worker at the other
 * end of `port`. When either closes, so does the other. On the port (see
 * transport/port-byte-channel.ts), an ArrayBuffer is a frame, a number acknowledges that many more
 * consumed bytes, and a string is a close reason.
 */
export function relay(channel: RTCDataChannel, port: MessagePort): void {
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
    // Bytes that wait here are not acknowledged, so the worker feels the same backpressure as it
    // would on the channel itself.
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
    // Frames must be binary. Null is an invalid message for the worker, so it closes the link and
    // reports a bad peer.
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
