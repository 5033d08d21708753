import type { ReplicaId } from '../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../src/base/zxid.ts'
import { encodeMessage } from '../../src/transport/codec.ts'
import type { Entry } from '../../src/zab/entry.ts'
import type { Message } from '../../src/zab/messages.ts'
import type { Peer } from '../../src/zab/peer.ts'

/** How the options of a command become the fields of a message. */
export interface Reader {
  readonly zxid: (word: string) => Zxid
  readonly log: (words: string) => Entry[]
}

const ZXIDS = ['zxid', 'last', 'committed', 'from', 'lastZxid']
const WORDS = ['digest', 'mode', 'state', 'reason']

/**
 * The bytes of a well-formed message that an honest peer would not send in this state. Fields that
 * are not given are right; the nonce is that of the attempt.
 */
export function forged(kind: string, said: ReadonlyMap<string, string>, nonce: number, reader: Reader): Uint8Array {
  const fields: Record<string, unknown> = { ...DEFAULTS[kind], kind, nonce }
  for (const [name, word] of said) fields[name] = meaning(name, word, kind, reader)
  return encodeMessage(fields as unknown as Message)
}

function meaning(name: string, word: string, kind: string, { zxid, log }: Reader): unknown {
  if (name === 'entries') return word === 'none' ? [] : log(word)
  if (name === 'config') return log(word)[0]
  if (name === 'epochEnds') return word.split(',').map(zxid)
  if (word === 'true' || word === 'false') return word === 'true'
  if (ZXIDS.includes(name) && !(kind === 'snapshotChunk' && name === 'last')) return zxid(word)
  return WORDS.includes(name) ? word : Number(word)
}

const none = new Uint8Array(0)
const DEFAULTS: Readonly<Record<string, object>> = {
  notification: { state: 'looking', established: false, accepted: 0, room: false },
  followerInfo: { acceptedEpoch: 0, snapshotWanted: false, demoted: false, insists: false },
  leaderInfo: { leader: 1 },
  // The sender claims a log that lacks nothing, so that the learner has to check the plan itself.
  sync: { mode: 'diff', voting: true, config: null, history: { lineage: [], last: makeZxid(1000, 1) } },
  snapshotChunk: { last: true, bytes: none },
  ping: { wanted: false },
  pong: { touched: none, hidden: false, alone: true, leaves: false },
  request: { requests: [] },
  syncRequest: { tag: 1 },
  syncReply: { tag: 1 },
}

/** The nonce of the attempt in which `peer` follows or serves `from`. */
export function nonceBetween(peer: Peer | null, from: ReplicaId): number {
  const role = peer?.role
  if (role?.kind === 'following') return role.relay.learners.get(from)?.nonce ?? role.nonce
  return role?.kind === 'leading' ? (role.learners.get(from)?.nonce ?? 1) : 1
}
