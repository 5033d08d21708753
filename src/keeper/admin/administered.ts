import type { ReplicaId } from '../../base/ids.ts'
import type { ZnodeClient } from '../../client/api.ts'
import type { Inspection } from '../api.ts'

/** What administration needs of a `Keeper`. Importing that class would close an import cycle. */
export interface Administered extends ZnodeClient, Pick<EventTarget, 'dispatchEvent'> {
  readonly ensemble: string
  inspect(): Promise<Inspection>
  reconfig(voters: readonly ReplicaId[]): Promise<void>
  addEventListener(type: 'ensemble', listener: () => void): void
}
