import type { Zxid } from '../base/zxid.ts'
import { XIDS } from '../jute/opcodes.ts'
import { encodeRequest } from '../jute/protocol.ts'
import type { OneShotKind, WatchMode } from './watch-registry.ts'

/**
 * The maximum size of one setWatches packet, in bytes. A single packet with all watches could be
 * larger than a server accepts (ZOOKEEPER-706).
 */
const BATCH_BYTES = 128 * 1024
/** The longest UTF-8 form of one UTF-16 unit. */
const UNIT_BYTES_MAX = 3

type Kind = OneShotKind | WatchMode
type Batch = Record<Kind, string[]>

/**
 * Returns the packets that restore all watches on a new connection, for a Tabkeeper replica, which
 * also replays all changes after `since`.
 */
export function resumePackets(paths: Readonly<Record<Kind, readonly string[]>>, since: Zxid): Uint8Array[] {
  const batches = batchesOf(paths)
  return batches.map((batch, at) =>
    encodeRequest(XIDS.setWatches, {
      kind: 'resumeWatches',
      relativeZxid: since,
      dataWatches: batch.data,
      existWatches: batch.exist,
      childWatches: batch.children,
      persistentWatches: batch.persistent,
      persistentRecursiveWatches: batch.persistentRecursive,
      last: at === batches.length - 1,
    }),
  )
}

/**
 * Returns the packets that restore all watches on a new connection, in ZooKeeper's plain protocol.
 * A one-shot watch fires immediately if its node has changed after `lastZxid`. Servers before
 * ZooKeeper 3.6 lack `setWatches2`, so it is used only for packets with persistent watches.
 */
export const rewatchPackets = (paths: Readonly<Record<Kind, readonly string[]>>, lastZxid: Zxid): Uint8Array[] =>
  batchesOf(paths).map((batch) => encodeBatch(batch, lastZxid))

/** Distributes the watched paths over batches that each fit into BATCH_BYTES. */
function batchesOf(paths: Readonly<Record<Kind, readonly string[]>>): Batch[] {
  const batches: Batch[] = []
  let batch = emptyBatch()
  let bytes = 0
  const close = (): void => {
    if (bytes > 0) batches.push(batch)
    batch = emptyBatch()
    bytes = 0
  }
  for (const kind of Object.keys(batch) as Kind[]) {
    for (const path of paths[kind]) {
      const size = 4 + path.length * UNIT_BYTES_MAX
      if (bytes + size > BATCH_BYTES) close()
      batch[kind].push(path)
      bytes += size
    }
  }
  close()
  return batches
}

const emptyBatch = (): Batch => ({ data: [], exist: [], children: [], persistent: [], persistentRecursive: [] })

function encodeBatch(batch: Batch, relativeZxid: Zxid): Uint8Array {
  const oneShot = {
    relativeZxid,
    dataWatches: batch.data,
    existWatches: batch.exist,
    childWatches: batch.children,
  }
  if (batch.persistent.length + batch.persistentRecursive.length === 0) {
    return encodeRequest(XIDS.setWatches, { kind: 'setWatches', ...oneShot })
  }
  return encodeRequest(XIDS.setWatches, {
    kind: 'setWatches2',
    ...oneShot,
    persistentWatches: batch.persistent,
    persistentRecursiveWatches: batch.persistentRecursive,
  })
}
