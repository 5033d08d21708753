import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { VERSION } from '../../base/build.ts'
import type { EnsembleId, ReplicaId } from '../../base/ids.ts'
import type { Zxid } from '../../base/zxid.ts'
import { makeFirstLog } from '../../replica/service/first-log.ts'
import { Server } from '../../sessions/server.ts'
import { EMPTY_STATE } from '../../storage/schema.ts'
import { encodeFormat } from '../../zab/membership.ts'
import { encodeChunk, encodeIdentity, encodeState } from './records.ts'
import { chunkKey, IDENTITY, LevelStore, STATE } from './store.ts'

/**
 * The subfolder of a log's directory that holds the *set-aside* trees. These are backup copies of
 * the replica's tree, which remain when its log is discarded.
 */
export const COPIES = 'set-aside'

/**
 * Stores a backup copy of a tree as the log of a new ensemble, in a directory of its own. A
 * standalone gateway can open it, so that people can inspect it with their usual ZooKeeper tools.
 * The tree's sessions are ended in the copy.
 */
export async function writeCopy(
  directory: string,
  zxid: Zxid,
  chunks: Iterable<Uint8Array>,
  wall = Date.now(),
): Promise<void> {
  const name = new Date(wall).toISOString().replaceAll(':', '-')
  const store = await LevelStore.open(join(directory, COPIES, name))
  try {
    // `makeFirstLog` builds the log of a new ensemble (`child`, with random ids) from the log of an
    // old one. So present the tree as such a `parent` log: a snapshot without entries.
    const child = {
      ensemble: randomBytes(16).toString('hex') as EnsembleId,
      replica: (randomBytes(6).readUIntBE(0, 6) || 1) as ReplicaId,
    }
    const parent = {
      ...child,
      incarnation: 0,
      acceptedEpoch: 0,
      currentEpoch: 0,
      base: zxid,
      // The tree may hold data of any format that this program knows.
      baseConfig: { zxid, kind: 'format', bytes: encodeFormat(VERSION) },
      snapshot: [...chunks],
      entries: [],
      // The parent remembers nothing about other voters, and is not barred from voting.
      memory: [],
      demoted: false,
      committed: zxid,
    } as const
    const { epoch, base, config, snapshot } = makeFirstLog(parent, child, new Server(), { now: 0, wall })
    const batch = store.db.batch()
    let count = 0
    for (const bytes of snapshot) batch.put(chunkKey(base, 0, count++), encodeChunk(bytes))
    const epochs = { acceptedEpoch: epoch, currentEpoch: epoch }
    const log = { committed: base, base, baseConfig: config, logFrom: base, snapshotChunks: count }
    batch.put(STATE, encodeState({ ...EMPTY_STATE, ...epochs, ...log }))
    batch.put(IDENTITY, encodeIdentity({ ...child, incarnation: 0 }))
    await batch.write({ sync: true })
  } finally {
    await store.close()
  }
}
