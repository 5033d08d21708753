import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll } from 'vitest'
import { type EnsembleOptions, Gateway, type GatewayOptions } from '../../../src/node/gateway/gateway.ts'
import { type NodeHostOptions, nodeHost } from '../../../src/node/host/node-host.ts'
import { type ConnectOptions, connectTcp } from '../../../src/node/net/tcp-pipe.ts'
import { type ProcessOptions, processes } from '../../../src/node/processes/processes.ts'
import { type ProxyOptions, WebSocketProxy } from '../../../src/node/proxy/proxy.ts'
import type { SignalOptions } from '../../../src/node/signal/options.ts'
import { attachSignal, SignalServer } from '../../../src/node/signal/server.ts'
import type { GrantTerms } from '../../../src/server/bootstrap.ts'
import { about, testOptions } from './table.ts'

const HERE = { host: '127.0.0.1', port: 0 }

let signal: SignalServer
let directory: string
let directories = 0
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'tabkeeper-options-'))
  signal = await SignalServer.start({ listen: HERE })
})
afterAll(async () => {
  await signal.close()
  rmSync(directory, { recursive: true, force: true })
})

const data = (): string => join(directory, String(directories++))

testOptions<null>(
  {
    NodeHostOptions: about<NodeHostOptions, null>(
      { data: 'text', alwaysOn: 'flag', webRtc: 'flag' },
      { nodeHost: (options) => nodeHost(options) },
      { needed: { data: 'never-opened' } },
    ),
    ProcessOptions: about<ProcessOptions, null>(
      { execArgv: 'list' },
      { processes: async (options) => processes(new URL(import.meta.url), options) },
    ),
    GatewayOptions: about<GatewayOptions, null>(
      {
        treeBytesMax: 'number',
        data: 'text',
        listen: 'address',
        superDigest: 'text',
        // Any value counts as true or false, because it may come from the environment.
        enforceQuota: 'any',
        ensemble: 'object',
        abort: 'signal',
        notice: 'function',
      },
      { 'Gateway.start': (options: GatewayOptions) => Gateway.start({ ...options, data: options.data ?? data() }) },
      { needed: { listen: HERE } },
    ),
    EnsembleOptions: about<EnsembleOptions, null>(
      {
        name: 'text',
        secret: 'text',
        signal: 'list',
        create: 'choice',
        iceServers: 'list',
        voters: 'number',
      },
      {
        'Gateway.start': (options: EnsembleOptions) => {
          const { host, port } = signal.address
          const ensemble = { ...options, signal: options.signal ?? [`ws://${host}:${port}`] }
          return Gateway.start({ listen: HERE, data: data(), ensemble })
        },
      },
      { needed: { name: 'pages', secret: 'open sesame', create: 'always' } },
    ),
    ProxyOptions: about<ProxyOptions, null>(
      {
        listen: 'address',
        zookeeper: 'list',
        origins: 'list',
        token: 'text',
        connectionsPerAddress: 'number',
        addressOf: 'function',
        frameBytesMax: 'number',
        bytesPerSecond: 'number',
        notice: 'function',
      },
      { 'WebSocketProxy.start': (options) => WebSocketProxy.start(options) },
      { needed: { listen: HERE, zookeeper: [HERE], token: 'open' } },
    ),
    SignalOptions: about<SignalOptions, null>(
      {
        path: 'text',
        origins: 'list',
        token: 'text',
        authorize: 'function',
        addressOf: 'function',
        connectionsPerAddress: 'number',
        connectionsMax: 'number',
        messagesPerSecond: 'number',
        messageBytesMax: 'number',
        linkBytesPerSecond: 'number',
        topicsPerConnection: 'number',
        heartbeat: 'number',
        signalBytesPerSecond: 'number',
        logBytesPerSecond: 'number',
        unsentBytesMax: 'number',
        openTopicsMax: 'number',
        subscribersPerTopic: 'number',
        openTimeout: 'number',
        data: 'text',
        keep: 'text',
        keepBytes: 'number',
        keepBytesPerEnsemble: 'number',
        keepDays: 'number',
        keepDirect: 'text',
        stun: 'number',
        ice: 'list',
        turnSecret: 'text',
        turnPublic: 'flag',
        turnCredentialsPerMinute: 'number',
        firstStart: 'flag',
        notice: 'function',
        founding: 'object',
      },
      { attachSignal: (options) => attachSignal(createServer(), options) },
    ),
    'SignalOptions and listen': about<Pick<SignalOptions, 'path'> & { readonly listen: typeof HERE }, null>(
      { path: 'text', listen: 'address' },
      { 'SignalServer.start': (options) => SignalServer.start(options) },
      { needed: { listen: HERE } },
    ),
    'the founding of SignalOptions': about<GrantTerms, null>(
      { youth: 'number', lease: 'number', keep: 'number', topicsMax: 'number' },
      { attachSignal: (founding) => attachSignal(createServer(), { founding }) },
      { at: 'founding.' },
    ),
    ConnectOptions: about<ConnectOptions, null>(
      { timeout: 'number' },
      { connectTcp: (options) => connectTcp(signal.address.host, signal.address.port, options) },
    ),
  },
  async (call) => {
    const started = (await call(null)) as { readonly close: () => unknown }
    await started.close()
  },
)
