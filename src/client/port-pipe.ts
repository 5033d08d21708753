import { free } from '../base/bytes.ts'
import type { FramePipe } from './frame-pipe.ts'

/** The part of a MessagePort that is used here. */
export interface PipePort {
  onmessage: ((event: never) => void) | null
  onmessageerror: ((event: never) => void) | null
  postMessage(message: unknown, transfer: ArrayBuffer[]): void
  close(): void
}

/** Frames up to this size, in bytes, are copied: that takes half the time of a transfer. */
const COPIED_MAX: number = 16 * 1024

/**
 * Creates a pipe over a MessagePort. Each frame is one ArrayBuffer, and the message null means that
 * the sender has closed. Frames that arrive before `onframe` is set wait in the port. A port does
 * not report that the worker at its other end has died, so in that case the page must close the
 * pipe itself. Do not use a frame after sending it: if it spans its whole buffer, that buffer may
 * be detached.
 */
export function portPipe(port: PipePort): FramePipe {
  let onframe: ((frame: Uint8Array) => void) | null = null
  let open = true
  const end = (reason: string) => {
    if (!open) return
    open = false
    port.onmessage = null
    port.close()
    pipe.onclose?.(reason)
  }
  const receive = ({ data }: { readonly data: unknown }) => {
    if (data instanceof ArrayBuffer) onframe?.(new Uint8Array(data))
    else end('closed by the other side')
  }
  const pipe: FramePipe = {
    send: (frame) => {
      if (!open) return
      // A whole buffer is posted, so a frame that is only a part of its buffer is copied first.
      const buffer = frame.byteLength === frame.buffer.byteLength ? frame.buffer : frame.slice().buffer
      port.postMessage(buffer, buffer.byteLength > COPIED_MAX ? [buffer] : [])
      // Release the frame's memory now, instead of waiting for the garbage collector.
      free(frame)
    },
    close: () => {
      if (!open) return
      port.postMessage(null, [])
      end('closed here')
    },
    get onframe() {
      return onframe
    },
    set onframe(listener) {
      onframe = listener
      // Setting `onmessage` starts the port.
      if (listener !== null && open) port.onmessage = receive
    },
    onclose: null,
  }
  port.onmessageerror = () => end('a message that could not be read')
  return pipe
}
