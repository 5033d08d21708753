// Types for the parts of Cloudflare's runtime that are used, so that applications need no types
// package.

/**
 * The bindings of the Worker. Its settings are environment variables, such as `TABKEEPER_ORIGIN`.
 *
 * It takes the variables of `tabkeeper signal` for origins, the token, ICE and limits. Without
 * `TABKEEPER_ORIGIN` (a list with commas) and `TABKEEPER_TOKEN`, anyone can connect, and an empty
 * value is an error. Each ensemble name has its own Durable Object, so limits apply to each name.
 * These defaults differ from the command's:
 *
 * - `TABKEEPER_KEEP_BYTES`: 128 MiB
 * - `TABKEEPER_KEEP_BYTES_PER_ENSEMBLE`: 32 MiB
 * - `TABKEEPER_CONNECTIONS_MAX`: 1000
 * - `TABKEEPER_CONNECTIONS_PER_ADDRESS`: 200
 * - `TABKEEPER_FOUNDING_TOPICS_MAX`: 1000 secrets for one name
 * - `TABKEEPER_CONNECTIONS_PER_MINUTE`: 600 from one address across all names, counted by each
 *   instance of the Worker
 *
 * A changed `TABKEEPER_KEEP_DAYS` reaches a dormant object at its next visit or expiry.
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
