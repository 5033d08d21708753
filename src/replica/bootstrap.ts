import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { makeZxid } from '../base/zxid.ts'
import type { Entry } from '../zab/entry.ts'
import { demandReadable as demand } from '../zab/format.ts'
import { bootstrapEntries, decodeConfig, HIGHEST_FORMAT, votersOf } from '../zab/membership.ts'

/** The first log records of a new ensemble, in which the founder is the only voter. */
export const bootstrapLog = (ensemble: EnsembleId, founder: ReplicaId): readonly Entry[] =>
  bootstrapEntries(ensemble, founder, [makeZxid(0, 1), makeZxid(0, 2)])

/** The voters that a `config` entry names. Throws DecodeError. */
export const votersOfEntry = (config: Entry): readonly ReplicaId[] => votersOf(decodeConfig(config.bytes))

/** Throws `UpdateNeeded` if this build does not know the log's format. */
export const demandReadable = (log: Parameters<typeof demand>[0]): void => demand(log, HIGHEST_FORMAT)
