/**
 * Calls `make` so that the worker that it creates belongs to a new, empty iframe. After WebKit's
 * database process has exited, existing documents and their workers can no longer open a database,
 * but a new document can.
 */
export function inNewDocument(make: () => Worker): Worker {
  const frame = document.createElement('iframe')
  frame.hidden = true
  document.documentElement.append(frame)
  const own = globalThis.Worker
  // Temporarily replace the global `Worker` by the iframe's, because `make` cannot take the
  // constructor as a parameter. The application may have supplied `make`, and the library's own
  // `make` must contain a literal `new Worker` for bundlers to recognize.
  globalThis.Worker = (frame.contentWindow as unknown as typeof globalThis).Worker
  try {
    const worker = make()
    const terminate = worker.terminate.bind(worker)
    worker.terminate = () => {
      terminate()
      frame.remove()
    }
    return worker
  } catch (error) {
    frame.remove()
    throw error
  } finally {
    globalThis.Worker = own
  }
}
