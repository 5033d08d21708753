// Checks the files that `node --env-file` has read.
import { parseArgs } from 'node:util'
import { refuse } from './arguments.ts'
import { peek } from './folders/file-system.ts'

const FILES = { type: 'string', multiple: true } as const
const HEAD_BYTES = 64 * 1024

/**
 * Rejects with BadArguments if Node has misread an environment file. Of text in UTF-16, or with only
 * CR between its lines, Node drops variables without a trace, so a server would lack its token.
 */
export async function checkEnvironmentFiles(execArgv: readonly string[]): Promise<void> {
  const options = { 'env-file': FILES, 'env-file-if-exists': FILES }
  const { values } = parseArgs({ args: [...execArgv], options, strict: false })
  for (const file of Object.keys(options).flatMap((flag) => values[flag] ?? [])) {
    const head = (await peek(String(file), 'head', HEAD_BYTES)) ?? ''
    if (head.includes('\0')) throw refuse(String(file), 'has NUL bytes, as text in UTF-16 has: save it as UTF-8')
    if (/\r[^\r\n]/.test(head)) throw refuse(String(file), 'has lines that end with CR alone: save it with LF or CRLF')
  }
}
