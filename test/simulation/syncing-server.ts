import type { SessionId } from '../../src/base/ids.ts'
import type { Zxid } from '../../src/base/zxid.ts'
import type { ServerOrder } from '../../src/sessions/orders.ts'
import { NumberServer } from './number-server.ts'

/** A server whose clients also ask for syncs. */
export class SyncingServer extends NumberServer {
  onSync: (tag: number) => void = () => undefined
  onApplied: (zxid: Zxid) => void = () => undefined

  override apply(zxid: Zxid, txn: Uint8Array): readonly ServerOrder[] {
    const orders = super.apply(zxid, txn)
    this.onApplied(zxid)
    return orders
  }

  /** A negative number asks for a sync. */
  override endSession(session: SessionId): readonly ServerOrder[] {
    return session < 0n ? [{ kind: 'sync', tag: Number(-session) }] : super.endSession(session)
  }

  override synced = (tag: number): readonly ServerOrder[] => {
    this.onSync(tag)
    return []
  }
}
