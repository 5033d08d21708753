import type { EstimateRequest } from '../src/replica/service/service-api.ts'

/**
 * Replaces the functions of this worker that need the page's main thread in Firefox, so that the
 * replica keeps running while its page shows a dialog or computes.
 */
export function avoidMainThread(): void {
  // The native function blocks the whole worker. This one delays only its caller.
  navigator.storage.estimate = () =>
    new Promise((resolve) => {
      const { port1, port2 } = new MessageChannel()
      port1.onmessage = ({ data }) => {
        port1.close()
        resolve(data ?? {})
      }
      postMessage({ estimateTo: port2 } satisfies EstimateRequest, [port2])
    })
  // The native method waits, so the worker could not read the journal of a tab that has died.
  Blob.prototype.arrayBuffer = function () {
    return new Promise((resolve, reject) => {
      const reader = new FileReader()
      reader.onload = () => resolve(reader.result as ArrayBuffer)
      reader.onerror = () => reject(reader.error)
      reader.readAsArrayBuffer(this)
    })
  }
}
