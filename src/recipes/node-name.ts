import { refuse } from '../client/arguments.ts'
import { warnOfLookalike } from '../client/known-options.ts'

/**
 * Turns a name of 1 to 256 characters into the name of a znode, as in a URL: ASCII letters and
 * digits stay as they are. Only `.`, `..` and `zookeeper`, which ZooKeeper reserves, get another
 * first character. `fromNodeName` turns it back. Throws BadArguments, which names `argument`.
 */
export function toNodeName(argument: string, name: string): string {
  if (typeof name !== 'string' || name.length < 1 || name.length > 256 || !name.isWellFormed())
    throw refuse(argument, 'must be a string of 1 to 256 characters')
  warnOfLookalike(argument, name)
  const encoded = encodeURIComponent(name)
  return encoded === '.' || encoded === '..' || encoded === 'zookeeper' ? encoded.replace(/^./, escapeFirst) : encoded
}

const escapeFirst = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`

/** The name that `toNodeName` was given. Returns a name that cannot be decoded as it is. */
export function fromNodeName(nodeName: string): string {
  try {
    return decodeURIComponent(nodeName)
  } catch {
    return nodeName
  }
}
