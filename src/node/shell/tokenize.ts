import { KeeperError } from '../../base/errors.ts'

/** Splits a line into words. Quotes of both kinds and backslashes keep blanks within a word. */
export function tokenize(line: string): string[] {
  const words: string[] = []
  let word: string | null = null
  let quote = ''
  for (let i = 0; i < line.length; i++) {
    const c = line[i] as string
    if (c === '\\' && quote !== "'" && i + 1 < line.length) word = (word ?? '') + line[++i]
    else if (quote !== '') {
      if (c === quote) quote = ''
      else word = (word ?? '') + c
    } else if (c === '"' || c === "'") {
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
