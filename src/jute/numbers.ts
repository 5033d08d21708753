// A client numbers its writes, and the ensemble stores their replies by number, so that a resent
// write is not executed twice (tree/replies.ts). This file has the arithmetic of these numbers, and
// size estimates ("weights") by which client and server limit the stored replies.
import type { Request } from './protocol.ts'

/** Request numbers run from 1 to this value, and then wrap around to 1. */
const NUMBER_MAX = 0x7fffffff
/** The estimated size in bytes of a stored reply, and of each operation's result in it. */
const REPLY_BYTES = 128
const OUTCOME_BYTES = 128
/** The number of digits that a server appends to the name of a sequential node. */
const SEQUENCE_LENGTH = 10

export const nextNumber = (number: number): number => (number === NUMBER_MAX ? 1 : number + 1)

/**
 * True if `number` is newer than `other`. Numbers wrap around, so this uses serial number
 * arithmetic: the shorter distance decides.
 */
export const isAfter = (number: number, other: number): boolean => (number - other) << 1 > 0

/**
 * Estimates the size of a stored reply in bytes. `outcomes` is the number of its results, and
 * `pathLengths` the total length of their paths.
 */
export const replyWeight = (outcomes: number, pathLengths: number): number =>
  REPLY_BYTES + OUTCOME_BYTES * outcomes + pathLengths

/** Returns an upper bound on the `replyWeight` of this request's reply, whatever its outcome. */
export function requestWeight(request: Request): number {
  if (request.kind !== 'multi') return replyWeight(1, 'path' in request ? request.path.length + SEQUENCE_LENGTH : 0)
  let lengths = 0
  for (const { path } of request.ops) lengths += path.length + SEQUENCE_LENGTH
  return replyWeight(request.ops.length, lengths)
}
