import { formatZxid, type Zxid } from '../../src/base/zxid.ts'
import type { Message } from '../../src/zab/messages.ts'
import type { Peer } from '../../src/zab/peer.ts'
import { type DiskState, hasEntry, surviving } from './disk.ts'
import { Violation } from './violation.ts'

/**
 * I5: when a message leaves, everything that it claims or promises is on the sender's disk, and a
 * power cut would not lose it.
 */
export function checkClaims({ role, options }: Readonly<Peer>, disk: DiskState, message: Message): void {
  const sure = surviving(disk)
  const demand = (holds: boolean, what: string): void => {
    if (!holds) throw new Violation('I5', `replica ${options.id} says ${message.kind}, and its disk has not ${what}`)
  }
  const holds = (zxid: Zxid): void => demand(hasEntry(sure, zxid), formatZxid(zxid))
  const epoch = role.kind === 'looking' ? 0 : role.epoch
  switch (message.kind) {
    case 'ack':
      return holds(message.zxid)
    case 'commit':
      return message.early === true ? holds(message.zxid) : undefined
    case 'ackNewLeader':
      holds(message.zxid)
      return demand(sure.currentEpoch >= message.epoch, `epoch ${message.epoch}`)
    case 'ackEpoch':
      if (message.currentEpoch < 0) return
      holds(message.lastZxid)
      return demand(sure.acceptedEpoch >= epoch, `promised ${epoch}`)
    case 'leaderInfo':
      return demand(role.kind !== 'leading' || sure.acceptedEpoch >= message.epoch, `promised ${message.epoch}`)
    case 'sync':
      return demand(sure.currentEpoch >= epoch, `entered ${epoch}`)
    case 'readmitted':
      return demand(!sure.demoted, 'let it in again')
    default:
      return
  }
}
