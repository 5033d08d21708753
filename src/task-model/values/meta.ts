// The stored form of the option `meta` of a task or job: a *part* of its record's JSON.
import { copyArgument } from '../../client/copy.ts'
import { displayPart, toJsonPart } from './value.ts'

const META_BYTES_MAX = 4096

/** Throws TooLarge for more than 4,096 bytes, and BadArguments for a value that cannot be sent. */
export const encodeMeta = (meta: unknown): unknown => toJsonPart('meta', meta, META_BYTES_MAX)

/**
 * Returns a copy, so that a change by its receiver is not written back with the task's record. A
 * malformed part is returned as it is, because it must not keep the task from running.
 */
export const decodeMeta = (part: unknown): unknown => displayPart(copyArgument(part))
