import type { PipePort } from './port-pipe.ts'

type Listener = (event: { readonly data: unknown }) => void

/** A Worker, or its global scope. */
interface Endpoint {
  postMessage(message: unknown, transfer: ArrayBuffer[]): void
  addEventListener(type: 'message', listener: Listener): void
}

/**
 * Copies a buffer that belongs to an iframe, as do all messages of a Worker that was made there.
 */
const ofThisRealm = (buffer: ArrayBuffer | null): ArrayBuffer | null =>
  buffer === null || buffer instanceof ArrayBuffer ? buffer : new Uint8Array(buffer).slice().buffer

/**
 * Multiplexes ports over the `postMessage` between a page and its worker. In WebKit that stays
 * within the process, whereas each message of a MessageChannel passes through another one. Returns
 * a function that opens the port with a number; both ends must be open before either sends.
 */
export function directPorts(endpoint: Endpoint): (id: number) => PipePort {
  const receivers = new Map<unknown, Listener>()
  // Comlink ignores arrays, and sends none.
  endpoint.addEventListener('message', ({ data }) => {
    if (Array.isArray(data)) receivers.get(data[0])?.({ data: ofThisRealm(data[1]) })
  })
  return (id) => {
    const waiting: Parameters<Listener>[0][] = []
    let listener: Listener | null = null
    const deliver = (): void => {
      while (listener !== null && waiting.length > 0) listener(waiting.shift() as Parameters<Listener>[0])
    }
    receivers.set(id, (event) => {
      waiting.push(event)
      deliver()
    })
    return {
      set onmessage(next: PipePort['onmessage']) {
        listener = next as Listener | null
        void Promise.resolve().then(deliver)
      },
      onmessageerror: null,
      postMessage: (message, transfer) => endpoint.postMessage([id, message], transfer),
      close: () => void receivers.delete(id),
    }
  }
}
