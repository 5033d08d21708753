// The package's entry point for Node: the host of keepers and the processes of handlers, the
// gateway (an always-on replica), the signaling server, and the TCP connector and WebSocket proxy
// for ZooKeeper servers. `routeOf` hashes an ensemble's name into the key by which a signaling
// server authorizes connections.
export { routeOf } from '../member/signaling-setup.ts'
export type { Authorization } from '../server/access.ts'
export type { IceResult, IceServer } from '../server/ice.ts'
export { type EnsembleOptions, Gateway, type GatewayOptions } from './gateway/gateway.ts'
export { type NodeHostOptions, nodeHost } from './host/node-host.ts'
export type { Address } from './net/address.ts'
export { type ConnectOptions, connectTcp } from './net/tcp-pipe.ts'
export { type ProcessOptions, processes } from './processes/processes.ts'
export { pathOf, tempPath } from './processes/temp-files.ts'
export { type ProxyOptions, WebSocketProxy } from './proxy/proxy.ts'
export type { SignalHealth } from './signal/health.ts'
export type { SignalOptions } from './signal/options.ts'
export { type AttachedSignal, attachSignal, SignalServer } from './signal/server.ts'
