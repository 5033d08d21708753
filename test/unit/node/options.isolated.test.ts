import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { WebSocketProxy } from '../../../src/node/proxy/proxy.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'

const HERE = { host: '127.0.0.1', port: 0 }
/** This directory is never created, because all of these options are refused first. */
const data = join(tmpdir(), `tabkeeper-nowhere-${process.pid}`)
const ensemble = { name: 'pages', secret: 'open sesame', signal: ['ws://127.0.0.1:1'], create: 'always' }

test.each([
  [undefined, 'options'],
  [{}, 'listen'],
  [{ data, listen: '127.0.0.1:0' }, 'listen'],
  [{ data, listen: { port: 0 } }, 'listen.host'],
  [{ data, listen: { host: '', port: 0 } }, 'listen.host'],
  [{ data, listen: { host: '127.0.0.1' } }, 'listen.port'],
  [{ data, listen: { host: '127.0.0.1', port: 65_536 } }, 'listen.port'],
  [{ listen: HERE }, 'data'],
  [{ listen: HERE, data, superDigest: 7 }, 'superDigest'],
  [{ listen: HERE, data, abort: {} }, 'abort'],
  [{ listen: HERE, data, ensemble: 'pages' }, 'ensemble'],
  [{ listen: HERE, data, ensemble: { ...ensemble, name: undefined } }, 'name'],
  [{ listen: HERE, data, ensemble: { ...ensemble, secret: null } }, 'secret'],
  [{ listen: HERE, data, ensemble: { ...ensemble, signal: undefined } }, 'signal'],
  [{ listen: HERE, data, ensemble: { ...ensemble, signal: 'ws://127.0.0.1:1' } }, 'signal'],
  [{ listen: HERE, data, ensemble: { ...ensemble, signal: ['ws://'] } }, 'signal'],
  [{ listen: HERE, data, ensemble: { ...ensemble, create: 'auto' } }, 'create'],
  [{ listen: HERE, data, ensemble: { ...ensemble, voters: 2 } }, 'voters'],
])('a gateway with %j is refused with an error that names the wrong option', async (options, path) => {
  // `start` must return a rejected promise, and not throw.
  const started = Gateway.start(options as never)
  await expect(started).rejects.toMatchObject({ code: 'BadArguments', path })
  expect(existsSync(data)).toBe(false)
})

test.each([
  [{ listen: '127.0.0.1:0', zookeeper: [HERE] }, 'listen'],
  [{ listen: { port: 0 }, zookeeper: [HERE] }, 'listen.host'],
  [{ listen: HERE, zookeeper: '127.0.0.1:2181' }, 'zookeeper'],
  [{ listen: HERE, zookeeper: [] }, 'zookeeper'],
  [{ listen: HERE, zookeeper: ['127.0.0.1:2181'] }, 'zookeeper[0]'],
  [{ listen: HERE, zookeeper: [HERE], origins: 'https://app.example' }, 'origins'],
  [{ listen: HERE, zookeeper: [HERE], token: 7 }, 'token'],
])('a proxy with %j is refused with an error that names the wrong option', async (options, path) => {
  await expect(WebSocketProxy.start(options as never)).rejects.toMatchObject({ code: 'BadArguments', path })
})

test.each([
  [undefined, 'options'],
  [{ listen: '127.0.0.1:0' }, 'listen'],
  [{ listen: { port: 0 } }, 'listen.host'],
  [{ listen: HERE, path: 'signal' }, 'path'],
  [{ listen: HERE, origins: 'https://app.example' }, 'origins'],
])('a signaling server with %j is refused with an error that names the wrong option', async (options, path) => {
  await expect(SignalServer.start(options as never)).rejects.toMatchObject({ code: 'BadArguments', path })
})
