import type { FramePipe } from './frame-pipe.ts'
import { microtask } from './microtask.ts'

/**
 * The two ends of a pipe within one thread. Each frame arrives in a microtask of its own, in order,
 * and is not copied. Frames that arrive before `onframe` is set wait for it, and so does the close
 * for `onclose`.
 */
export function memoryPipe(): [FramePipe, FramePipe] {
  const one = new PipeEnd()
  const other = new PipeEnd()
  one.other = other
  other.other = one
  return [one, other]
}

class PipeEnd implements FramePipe {
  other: PipeEnd | null = null
  #onclose: ((reason: string) => void) | null = null
  #onframe: ((frame: Uint8Array) => void) | null = null
  #inbox: Uint8Array[] = []
  #closed = false
  /** The reason for the close, until a listener has been called with it. */
  #unreported: string | null = null

  get onframe(): ((frame: Uint8Array) => void) | null {
    return this.#onframe
  }

  set onframe(listener: ((frame: Uint8Array) => void) | null) {
    this.#onframe = listener
    if (this.#inbox.length > 0) microtask(() => this.#drain())
  }

  get onclose(): ((reason: string) => void) | null {
    return this.#onclose
  }

  set onclose(listener: ((reason: string) => void) | null) {
    this.#onclose = listener
    if (this.#unreported !== null) microtask(() => this.#reportClose())
  }

  send(frame: Uint8Array<ArrayBuffer>): void {
    if (!this.#closed) this.other?.arrive(frame)
  }

  close(): void {
    this.end('closed here')
    this.other?.end('closed by the other end')
  }

  arrive(frame: Uint8Array): void {
    microtask(() => {
      this.#inbox.push(frame)
      this.#drain()
    })
  }

  /**
   * Closes this end in a microtask, so that frames that were sent before the close still arrive.
   */
  end(reason: string): void {
    microtask(() => {
      if (this.#closed) return
      this.#closed = true
      this.#unreported = reason
      this.#reportClose()
    })
  }

  #reportClose(): void {
    const reason = this.#unreported
    if (reason === null || this.#onclose === null) return
    this.#unreported = null
    this.#onclose(reason)
  }

  #drain(): void {
    while (!this.#closed && this.#onframe !== null) {
      const frame = this.#inbox.shift()
      if (frame === undefined) return
      this.#onframe(frame)
    }
  }
}
