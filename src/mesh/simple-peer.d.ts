/**
 * Types for the parts of simple-peer's browser bundle that `rtc-connection.ts` uses. The published
 * types describe the Node entry point, and depend on Node's types.
 */
declare module 'simple-peer/simplepeer.min.js' {
  interface SimplePeerOptions {
    readonly initiator: boolean
    readonly trickle: boolean
    readonly config: RTCConfiguration
  }
  export default class SimplePeer {
    constructor(options: SimplePeerOptions)
    /**
     * Undefined if the browser refused to create the connection. Then `error` and `close` follow.
     */
    readonly _pc: RTCPeerConnection | undefined
    readonly destroyed: boolean
    signal(data: object): void
    destroy(error?: Error): void
    on(event: 'signal', listener: (data: unknown) => void): void
    on(event: 'error', listener: (error: Error) => void): void
    on(event: 'close', listener: () => void): void
  }
}
