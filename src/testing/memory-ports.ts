import { microtask } from '../client/microtask.ts'
import type { Port } from '../transport/port-byte-channel.ts'

/**
 * Returns the two ends of an in-memory replacement for MessageChannel. A test environment may lack
 * MessageChannel, and Node's would keep the process alive. Messages arrive in order, each in a
 * microtask.
 */
export function memoryPorts(): [Port, Port] {
  const one = new MemoryPort()
  const other = new MemoryPort()
  one.other = other
  other.other = one
  return [one, other]
}

class MemoryPort implements Port {
  other: MemoryPort | null = null
  onmessage: Port['onmessage'] = null
  onmessageerror: Port['onmessageerror'] = null

  postMessage(message: unknown): void {
    const data = message instanceof ArrayBuffer ? message.slice(0) : message
    microtask(() => this.other?.onmessage?.({ data }))
  }

  // No `close` event is needed, because each end sends its reason as a message when it closes.
  addEventListener(): void {}

  close(): void {
    this.onmessage = null
  }
}
