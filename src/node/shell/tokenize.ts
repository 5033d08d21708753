import { KeeperError } from '../../base/errors.ts'

/**
 * Splits a line into words. As in zkCli.sh, a word that does not begin with a quote keeps its
 * quotes and backslashes, so that JSON and Windows paths are stored as they were typed. The
 * exception is a backslash before a blank, which keeps the blank in the word. A word that begins
 * with a quote is read as in sh, except that between double quotes a backslash escapes anything.
 */
export function tokenize(line: string): string[] {
  const words: string[] = []
  let word: string | null = null
  let isQuoted = false
  let quote = ''
  for (let i = 0; i < line.length; i++) {
    const c = line[i] as string
    const next = line[i + 1]
    if (word === null) isQuoted = c === '"' || c === "'"
    const escapes = c === '\\' && next !== undefined && quote !== "'" && (isQuoted || /\s/.test(next))
    if (escapes) word = (word ?? '') + line[++i]
    else if (quote !== '') {
      if (c === quote) quote = ''
      else word = (word ?? '') + c
    } else if (isQuoted && (c === '"' || c === "'")) {
      quote = c
      word ??= ''
    } else if (/\s/.test(c)) {
      if (word !== null) words.push(word)
      word = null
    } else word = (word ?? '') + c
  }
  if (quote !== '') throw new KeeperError('BadArguments', `a ${quote} is not closed`)
  if (word !== null) words.push(word)
  return words
}
