// Checks the files that `node --env-file` has read.
import { parseArgs } from 'node:util'
import { variableIn } from '../server/settings/sources.ts'
import { refuse } from './arguments.ts'
import { peek } from './folders/file-system.ts'

const FILES = { type: 'string', multiple: true } as const
const HEAD_BYTES = 64 * 1024
/** Matches our variable with a value: at the start of a line, or appended to another's value. */
const SETTING = /^[ \t]*(?:export +)?(TABKEEPER_\w+)[ \t=:]+[^\s=:]|=\S*?(TABKEEPER_\w+)=/gm

/**
 * Rejects with BadArguments if Node has misread an environment file. Node drops variables without a
 * trace if the text is in UTF-16, has only CR between its lines, or has a malformed line. A server
 * would then lack its token.
 */
export async function checkEnvironmentFiles(execArgv: readonly string[], env: object = process.env): Promise<void> {
  const options = { 'env-file': FILES, 'env-file-if-exists': FILES }
  const { values } = parseArgs({ args: [...execArgv], options, strict: false })
  for (const file of Object.keys(options).flatMap((flag) => values[flag] ?? [])) {
    const head = (await peek(String(file), 'head', HEAD_BYTES)) ?? ''
    if (head.includes('\0')) throw refuse(String(file), 'has NUL bytes, as text in UTF-16 has: save it as UTF-8')
    if (/\r[^\r\n]/.test(head)) throw refuse(String(file), 'has lines that end with CR alone: save it with LF or CRLF')
    for (const [, atStart, name = atStart ?? ''] of head.replace(/#.*/g, '').matchAll(SETTING))
      if (variableIn(env, name) === undefined)
        throw refuse(name, `in ${file} was not read: give ${name}=VALUE its own line, and close the quotes above it`)
  }
}
