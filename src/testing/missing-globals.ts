// Polyfills for Jest's `jsdom` environment, which lacks a few globals that the library needs and
// that Node and all browsers have.

interface NodeUtil {
  readonly TextEncoder: typeof TextEncoder
  readonly TextDecoder: typeof TextDecoder
}

const { process } = globalThis as { readonly process?: { getBuiltinModule?(name: 'node:util'): NodeUtil } }
const util = process?.getBuiltinModule?.('node:util')

if (!('TextEncoder' in globalThis) && util !== undefined) {
  const { TextDecoder } = util
  class LocalTextEncoder extends util.TextEncoder {
    /**
     * Copies the result, because Node's arrays are not instances of the test realm's `Uint8Array`.
     */
    override encode(text?: string): Uint8Array<ArrayBuffer> {
      return new Uint8Array(super.encode(text))
    }
  }
  Object.assign(globalThis, { TextEncoder: LocalTextEncoder, TextDecoder })
}

if ('Blob' in globalThis && !('arrayBuffer' in Blob.prototype)) {
  const arrayBuffer = function (this: Blob): Promise<ArrayBuffer> {
    return new Promise((resolve, reject) => {
      const reader = new FileReader()
      reader.onload = () => resolve(reader.result as ArrayBuffer)
      reader.onerror = () => reject(reader.error)
      reader.readAsArrayBuffer(this)
    })
  }
  Object.defineProperty(Blob.prototype, 'arrayBuffer', { value: arrayBuffer, configurable: true, writable: true })
}
