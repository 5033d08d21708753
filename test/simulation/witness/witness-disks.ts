import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { readEnd, readRecords, type ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { decodeEntries } from '../../../src/zab/entry-codec.ts'
import { type DiskState, emptyDisk } from '../disk.ts'
import type { KeptState } from './stored-records.ts'

/** Shows what each witness has at the servers as a disk, so that the checkers can count it. */
export class WitnessDisks {
  readonly disks = new Map<ReplicaId, DiskState>()
  /** The last record of each disk that was read. */
  readonly #read = new Map<DiskState, ServerLogRecord>()

  /** Must be called whenever a server has stored a record. */
  stored({ records }: KeptState): void {
    const { ensemble, witness, epoch, after } = readEnd(records.at(-1)?.end as string)
    if (witness === undefined) return
    const disk = this.disks.get(witness.replica) ?? emptyDisk(ensemble as EnsembleId, witness.replica, [])
    this.disks.set(witness.replica, disk)
    const record = records.at(-1) as ServerLogRecord
    const isNext = records.at(-2) !== undefined && records.at(-2) === this.#read.get(disk)
    this.#read.set(disk, record)
    if (record.snapshot || after !== undefined || !isNext) {
      const { base, config, entries } = readRecords(records, true)
      Object.assign(disk, { base, baseConfig: config, entries })
    } else for (const part of record.content) disk.entries.push(...decodeEntries(part))
    disk.currentEpoch = epoch
    Object.assign(disk, { acceptedEpoch: witness.accepted, demoted: witness.demoted })
  }
}
