// Maps the ids that applications choose to *stored ids*, which are names of znodes. Every release
// must compute the same stored id, so the results of these functions must never change.
import { utf8 } from '../base/bytes.ts'
import { refuse } from '../client/arguments.ts'
import { isWord } from './names.ts'

const TASK_ID_MAX = 128
/** The ids of a job's tasks begin with the job's stored id, and must be valid task ids. */
const JOB_ID_MAX = 96
const READABLE_MAX = 48

/** Returns an id, a dedup key or a group as it was given. Throws BadArguments for `argument`. */
export function checkId(argument: string, id: unknown): string {
  if (typeof id === 'string' && /^.{1,255}$/su.test(id) && id.isWellFormed()) return id
  throw refuse(argument, 'must be a well-formed string of 1 to 255 characters')
}

/** Returns the stored form of a task's id. A stored id maps to itself. */
export const storedTaskId = (id: string): string => storedId(id, TASK_ID_MAX)

/** Returns the stored form of a job's id. A stored id maps to itself. */
export const storedJobId = (id: string): string => storedId(id, JOB_ID_MAX)

function storedId(id: string, lengthMax: number): string {
  if (id.length <= lengthMax && isWord(id) && id !== 'zookeeper') return id
  // The id is not normalized, because that depends on the engine's version of Unicode.
  const readable = id.replace(/^\W+|[^\w.-]+/g, '_').slice(0, READABLE_MAX)
  return `${readable}-${fnv1a128(id)}`
}

/**
 * Returns the 128-bit FNV-1a hash of the text's UTF-8 bytes, in hex. The page's other hashes have 32
 * bits, and WebCrypto is asynchronous, whereas `queue.handle` is not.
 */
export function fnv1a128(text: string): string {
  let hash = 0x6c62272e07bb014262b821756295c58dn
  for (const byte of utf8(text)) hash = BigInt.asUintN(128, (hash ^ BigInt(byte)) * 0x1000000000000000000013bn)
  return hash.toString(16).padStart(32, '0')
}
