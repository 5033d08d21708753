import { refuse } from '../client/arguments.ts'
import { warnOfLookalike } from '../client/known-options.ts'

/**
 * URL-encodes a name of 1 to 256 characters for use as a znode name. For `.`, `..` and `zookeeper`,
 * which ZooKeeper reserves, the first character is escaped too. `fromNodeName` is the inverse.
 * Throws BadArguments, which names `argument`.
 */
export function toNodeName(argument: string, name: string): string {
  if (typeof name !== 'string' || name.length < 1 || name.length > 256 || !name.isWellFormed())
    throw refuse(argument, 'must be a string of 1 to 256 characters')
  warnOfLookalike(argument, name)
  const encoded = encodeURIComponent(name)
  return encoded === '.' || encoded === '..' || encoded === 'zookeeper' ? encoded.replace(/^./, escapeFirst) : encoded
}

const escapeFirst = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`

/** The inverse of `toNodeName`. A name that cannot be decoded is returned unchanged. */
export function fromNodeName(nodeName: string): string {
  try {
    return decodeURIComponent(nodeName)
  } catch {
    return nodeName
  }
}
