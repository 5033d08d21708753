// Creates journal files ahead of time, so that a later tab need not wait for its file's name to be
// durable. Renaming a file is not durable either, so a *spare* is named after a random replica id,
// and the tab that takes the file also takes that id.
//
// Spares are only for ensembles within one browser. A restored profile would offer an id again,
// which members in other browsers might still count as a voter.

import { swallow } from '../base/debug.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { keepReachable } from '../base/keep-reachable.ts'
import { randomReplica } from '../base/random-replica.ts'
import { answered } from './answered.ts'
import { journalsOf, NAMED_AFTER_MS, nameOf, root, USED_BYTES } from './journal-files.ts'

/** Two more tabs complete the default number of voters. */
const SPARES = 2
/** The only byte of a spare. A replica's own new journal has the byte 0. */
const SPARE_MARK = 1
/** Spares are created this many milliseconds after the start, so that they do not slow it down. */
const CREATE_AFTER_MS = 3000

interface Spare {
  readonly replica: ReplicaId
  readonly file: FileSystemFileHandle
  /** In milliseconds since 1970. */
  readonly createdAt: number
}

async function sparesOf(ensemble: EnsembleId): Promise<Spare[]> {
  const spares: Spare[] = []
  for (const identity of await journalsOf(ensemble)) {
    const file = await (await root()).getFileHandle(nameOf(identity))
    // Some browsers refuse to read a journal that is in use.
    const content = await file.getFile().catch(swallow())
    if (content?.size === 1 && new Uint8Array(await content.arrayBuffer())[0] === SPARE_MARK)
      spares.push({ replica: identity.replica, file, createdAt: content.lastModified })
  }
  return spares
}

/** Writes durably to an empty file or a spare. Rejects if a replica has taken the file meanwhile. */
async function store(file: FileSystemFileHandle, bytes: Uint8Array<ArrayBuffer>): Promise<void> {
  const handle = await keepReachable(file, () => file.createSyncAccessHandle())
  try {
    if (handle.getSize() >= USED_BYTES) throw new Error('the journal is taken')
    if (handle.write(bytes) < bytes.length) throw new Error('the disk is full')
    handle.flush()
  } finally {
    handle.close()
  }
}

/** Creates the missing spares in the background. Tabs that start together may create a few more. */
export function keepSpares(ensemble: EnsembleId): void {
  const create = async (): Promise<void> => {
    for (let count = (await sparesOf(ensemble)).length; count < SPARES; count++) {
      const name = nameOf({ ensemble, replica: randomReplica(crypto) })
      await store(await (await root()).getFileHandle(name, { create: true }), Uint8Array.of(SPARE_MARK))
    }
  }
  setTimeout(() => create().catch(swallow()), CREATE_AFTER_MS)
}

/**
 * Resolves with a new replica id whose journal can be used immediately, or with null if there is
 * none. The caller must hold the `bootstrapLock`.
 */
export function takeSpare(ensemble: EnsembleId): Promise<ReplicaId | null> {
  const take = async (): Promise<ReplicaId | null> => {
    const spare = (await sparesOf(ensemble)).find(({ createdAt }) => Date.now() - createdAt >= NAMED_AFTER_MS)
    if (spare === undefined) return null
    // The mark must be gone from the disk before the id is used, so that no id is taken twice.
    await store(spare.file, new Uint8Array(USED_BYTES))
    return spare.replica
  }
  return answered(take()).catch(swallow(null))
}
