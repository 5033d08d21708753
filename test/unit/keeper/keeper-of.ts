import type { Sessions } from '../../../src/client/sessions.ts'
import { Keeper } from '../../../src/keeper/keeper.ts'
import type { KeeperParts } from '../../../src/keeper/parts.ts'
import type { QueueContext } from '../../../src/task-model/queue-context.ts'

/** A keeper with the session of a test, because `Keeper.open` needs a browser. */
export function keeperOf(tab: QueueContext & { readonly sessions: Sessions }): Keeper {
  const backend = { id: 'page', close: async () => undefined }
  const parts = { options: { ensemble: 'e' }, backend, sessions: tab.sessions, context: tab, notices: [] }
  // Its constructor is private: applications use `Keeper.open`.
  return Reflect.construct(Keeper, [{ ...parts, retired: new AbortController() } as unknown as KeeperParts])
}
