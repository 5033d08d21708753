// One server on a device. Its arguments say which: `pages DIRECTORY HOST PORT SIGNAL_PORT` or
// `signal HOST PORT YOUTH LEASE links|signals [KEEP]`. It reports to the process that started it.
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { extname, join, normalize } from 'node:path'
import { pipeline } from 'node:stream'
import { SignalServer } from '../../../src/node/signal/server.ts'

const TYPES: Record<string, string> = { '.html': 'text/html', '.js': 'text/javascript', '.wasm': 'application/wasm' }

const [what, ...rest] = process.argv.slice(2)
if (what === 'pages') {
  const [directory = '.', host = '', port, signalPort] = rest
  const server = createServer(async ({ url = '/' }, response) => {
    const file = join(directory, normalize(new URL(url, 'http://here').pathname))
    const body = await readFile(file).catch(() => null)
    const type = TYPES[extname(file)] ?? 'application/octet-stream'
    response.writeHead(body === null ? 404 : 200, { 'content-type': type }).end(body)
  })
  // The examples expect the signaling server at their own origin, as behind a reverse proxy.
  server.on('upgrade', ({ url, headers }, socket) => {
    const upstream = connect({ host, port: Number(signalPort), noDelay: true })
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
    upstream.write(`GET ${url} HTTP/1.1\r\n${lines.join('')}\r\n`)
    pipeline(socket, upstream, socket, () => upstream.destroy())
  })
  server.listen(Number(port), host, () => process.send?.({ granted: 0 }))
} else {
  const [host = '', port, youth, lease, carries, keep] = rest
  const server = await SignalServer.start({
    listen: { host, port: Number(port) },
    founding: { youth: Number(youth), lease: Number(lease) },
    ...(carries === 'signals' ? { linkBytesPerSecond: 0 } : {}),
    ...(keep === undefined ? {} : { keep, firstStart: true }),
  })
  let told = -1
  setInterval(() => {
    const { granted } = server.health
    if (granted !== told) process.send?.({ granted })
    told = granted
  }, 2)
}
process.on('disconnect', () => process.exit())
