import type { ExchangeMessage } from '../src/base/exchange-messages.ts'

// A SharedWorker through which the pages of one origin pass MessagePorts to each other, which
// browsers offer no other way to do. Its client is src/mesh/port-exchange.ts. It does not see the
// traffic on those ports, and existing links keep working if it ends.
const pages = new Map<string, MessagePort>()

const serve = (port: MessagePort): void => {
  port.onmessage = ({ data, ports }: MessageEvent<ExchangeMessage>) => {
    switch (data.kind) {
      case 'enter':
        pages.set(data.page, port)
        return port.postMessage(data)
      case 'leave':
        if (pages.get(data.page) === port) pages.delete(data.page)
        return port.close()
      case 'offer': {
        const to = pages.get(data.to)
        if (to === undefined) port.postMessage({ kind: 'answer', to: data.from, token: data.token, taken: false })
        else to.postMessage(data, [...ports])
        return
      }
      case 'answer':
        pages.get(data.to)?.postMessage(data)
    }
  }
}

addEventListener('connect', (event) => {
  for (const port of (event as MessageEvent).ports) serve(port)
})
