import { EMPTY } from '../../base/bytes.ts'
import type { Zxid } from '../../base/zxid.ts'
import type { ReplicaServer, ServerOrder, ServerStatus } from '../../sessions/orders.ts'

const NOTHING: readonly ServerOrder[] = []
const nothing = (): readonly ServerOrder[] => NOTHING

/**
 * A no-op state machine for the witness, the voter whose log is at a signaling server. The witness
 * only stores and acknowledges entries: it has no tree and no clients, and never leads.
 */
export class NoTree implements ReplicaServer {
  /** It applies nothing, so it has no digest to compare. */
  readonly applied = 0 as Zxid
  readonly digest = ''
  readonly digestAt = (): null => null
  readonly connectionOpened = nothing
  readonly connectionClosed = nothing
  readonly received = nothing
  readonly synced = nothing
  readonly serving = nothing
  readonly endSession = nothing
  readonly ticked = nothing
  readonly apply = nothing
  readonly applyConfig = nothing
  readonly touched = (): Uint8Array => EMPTY
  readonly prepare = (): Uint8Array => EMPTY
  readonly snapshot = (): Iterable<Uint8Array> => []
  readonly decodeSnapshot = (): void => undefined
  readonly startLeading = (): void => undefined
  readonly stopLeading = (): void => undefined
  readonly touch = (): void => undefined
  readonly restore = (): void => undefined

  status(): ServerStatus {
    const { applied, digest } = this
    return { znodes: 0, dataBytes: 0, sessions: [], connections: 0, watches: 0, digest, applied }
  }
}
