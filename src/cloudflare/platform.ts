// Types for the parts of Cloudflare's runtime that are used, so that applications need no types
// package.

/**
 * The bindings of the Worker. Its settings are environment variables, such as `TABKEEPER_ORIGIN`.
 */
export interface WorkerEnvironment {
  /** The Durable Object namespace of the class `Ensemble`. */
  readonly ENSEMBLES: {
    /** Returns the id of the Durable Object with this name. */
    idFromName(name: string): unknown
    /**
     * Returns a stub of the Durable Object with this id. The type `never` makes Cloudflare's own
     * `get`, with its own id type, assignable to this method.
     */
    get(id: never): {
      /** Passes a request to the Durable Object. */
      fetch(url: string, init: object): Promise<unknown>
    }
  }
}

export type SqlValue = string | number | ArrayBuffer | null

export interface ObjectStorage {
  readonly sql: { exec(query: string, ...values: SqlValue[]): { raw(): Iterable<SqlValue[]> } }
  transactionSync<T>(act: () => T): T
  sync(): Promise<void>
  getAlarm(): Promise<number | null>
  setAlarm(time: number): Promise<void>
  deleteAlarm(): Promise<void>
  deleteAll(): Promise<void>
}

export interface ObjectSocket {
  readonly readyState: number
  accept(): void
  send(message: string | Uint8Array): void
  close(code: number, reason: string): void
  serializeAttachment(value: unknown): void
  deserializeAttachment(): unknown
}

export interface ObjectState {
  readonly id: { toString(): string }
  readonly storage: ObjectStorage
  blockConcurrencyWhile(act: () => Promise<void>): Promise<void>
  acceptWebSocket(socket: ObjectSocket): void
  getWebSockets(): ObjectSocket[]
  setWebSocketAutoResponse(pair: object): void
}

declare const WebSocketPair: new () => Readonly<Record<0 | 1, ObjectSocket>>
declare const WebSocketRequestResponsePair: new (request: string, response: string) => object

export const autoResponse = (request: string, response: string): object =>
  new WebSocketRequestResponsePair(request, response)

/** Returns the response to a WebSocket upgrade, and the server's end of the socket. */
export function upgrade(): readonly [Response, ObjectSocket] {
  const pair = new WebSocketPair()
  return [new Response(null, { status: 101, webSocket: pair[0] } as ResponseInit), pair[1]]
}
