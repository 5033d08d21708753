// Lets tus send its requests by `fetch`, because a service worker has no XMLHttpRequest.
import type { HttpStack } from 'tus-js-client'

export const fetchStack: HttpStack = {
  getName: () => 'fetch',
  createRequest(method, url) {
    const headers = new Headers()
    const aborted = new AbortController()
    return {
      getMethod: () => method,
      getURL: () => url,
      setHeader: (name, value) => headers.set(name, value),
      getHeader: (name) => headers.get(name) ?? undefined,
      // `fetch` reports no progress, but tus does after each chunk.
      setProgressHandler: () => undefined,
      abort: async () => aborted.abort(),
      getUnderlyingObject: () => undefined,
      async send(body) {
        const response = await fetch(url, { method, headers, body, signal: aborted.signal })
        const text = await response.text()
        return {
          getStatus: () => response.status,
          getHeader: (name) => response.headers.get(name) ?? undefined,
          getBody: () => text,
          getUnderlyingObject: () => response,
        }
      },
    }
  },
}
