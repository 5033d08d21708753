import { join } from 'node:path'
import { swallow } from '../../base/debug.ts'
import { FolderStore } from '../../files/folder-store.ts'
import type { Exclusive } from '../../files/host.ts'
import { ReplicaFiles } from '../../files/replica-files.ts'
import type { RunningReplica } from '../../replica/api.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { serverFolder } from './file-folder.ts'
import { nodeClock } from './node-platform.ts'

/**
 * Returns a function that runs `act` under a named, in-process mutex: calls with the same name run
 * one at a time, in order. No lock between processes is needed, because only one process can have a
 * gateway's directory open.
 */
function exclusiveHere(): Exclusive {
  const last = new Map<string, Promise<unknown>>()
  return async (name, signal, act) => {
    const before = last.get(name)
    const turn = (async () => {
      await before?.catch(swallow())
      signal.throwIfAborted()
      return act()
    })()
    last.set(name, turn)
    try {
      return await turn
    } finally {
      if (last.get(name) === turn) last.delete(name)
    }
  }
}

/**
 * Sets up the gateway's store for the files that the pages of its ensemble share. Their content
 * goes into the folder `files` of the data directory. `browser` is the id under which the gateway's
 * copies are counted, as if it were a browser of its own. `post` passes events to the code that
 * manages the links to other members.
 */
export const gatewayFiles = (
  data: string,
  { replica: self }: Pick<Recovered, 'replica'>,
  browser: string,
  replica: RunningReplica,
  post: ConstructorParameters<typeof ReplicaFiles>[0]['post'],
): ReplicaFiles =>
  new ReplicaFiles(
    { self, browser, replica, post },
    {
      store: async () => new FolderStore(serverFolder(join(data, 'files'))),
      exclusive: exclusiveHere(),
      // Unlike a page, a gateway stays online.
      lasting: true,
      clock: nodeClock,
      random: (into) => crypto.getRandomValues(into),
    },
  )
