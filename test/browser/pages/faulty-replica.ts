// The replica's worker, with the faults of Safari that no browser produces on demand. Its `name` has
// the Faults as JSON, and the BroadcastChannel `faults` carries orders and reports.
import '../../../workers/replica.ts'

export interface Faults {
  /** Aborts the transaction with this number, counted from 1, and reports `aborted`. */
  readonly abortAt?: number
  /** Refuses the origin private file system, as a private window does. */
  readonly isPrivate?: boolean
}

/** `abort` strikes the next transaction of each database. `disconnect` closes all ports and databases. */
export type FaultOrder = 'abort' | 'disconnect'

const { abortAt, isPrivate }: Faults = JSON.parse(self.name || '{}')
const channel = new BroadcastChannel('faults')
const databases = new Set<IDBDatabase>()
const doomed = new Set<IDBDatabase>()
const ports: MessagePort[] = []
let count = 0

function begun(tx: IDBTransaction): IDBTransaction {
  databases.add(tx.db)
  if (++count !== abortAt && !doomed.delete(tx.db)) return tx
  tx.commit = () => undefined
  Object.defineProperty(tx, 'error', { value: new DOMException('no transaction is in progress', 'UnknownError') })
  queueMicrotask(() => tx.abort())
  channel.postMessage('aborted')
  return tx
}

const { transaction } = IDBDatabase.prototype
IDBDatabase.prototype.transaction = function (...given) {
  return begun(transaction.apply(this, given))
}

const { open } = IDBFactory.prototype
IDBFactory.prototype.open = function (...given) {
  const request = open.apply(this, given)
  // The caller's listener comes first, so that it has made its requests.
  queueMicrotask(() => request.addEventListener('upgradeneeded', () => begun(request.transaction as IDBTransaction)))
  return request
}

self.MessageChannel = class extends MessageChannel {
  constructor() {
    super()
    ports.push(this.port1, this.port2)
  }
}
addEventListener('message', (event) => ports.push(...event.ports))

if (isPrivate && navigator.storage)
  navigator.storage.getDirectory = () => Promise.reject(new DOMException('not in this window', 'UnknownError'))

channel.onmessage = ({ data }: MessageEvent<FaultOrder>) => {
  if (data === 'abort') for (const database of databases) doomed.add(database)
  if (data !== 'disconnect') return
  for (const port of ports.splice(0)) port.close()
  for (const database of databases) {
    database.close()
    database.dispatchEvent(new Event('close'))
  }
}
