#!/usr/bin/env node
import { setDebugSink } from '../base/debug.ts'
import { KeeperError } from '../base/errors.ts'
import { withoutSecrets } from '../server/refusals.ts'
import { withoutLinks } from './arguments.ts'
import { runCommand } from './commands.ts'
import { checkEnvironmentFiles } from './environment.ts'

/** How long the process may stay alive after its command has ended, in milliseconds. */
const LINGER_MS = 3000

if (process.env['TABKEEPER_DEBUG'] === '1') setDebugSink((line) => process.stderr.write(`tabkeeper:node ${line}\n`))

// A reader such as `head` may close the pipe early. The command still finishes its work.
for (const stream of [process.stdout, process.stderr])
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
  })

try {
  await checkEnvironmentFiles(process.execArgv)
  process.exitCode = await runCommand(process.argv.slice(2))
} catch (error) {
  // Expected errors, which have a code, are printed without a stack trace.
  const known = error instanceof KeeperError || (error instanceof Error && 'code' in error)
  const text = known ? (error as Error).message : error instanceof Error ? error.stack : error
  process.stderr.write(`tabkeeper: ${withoutLinks(withoutSecrets(String(text)))}\n`)
  process.exitCode = error instanceof KeeperError && error.code === 'BadArguments' ? 2 : 1
}

// node-datachannel sometimes keeps a handle of a closed connection, and a service manager restarts
// only a process that has exited. The output is flushed first, because its reader may be slow.
for (const stream of [process.stdout, process.stderr]) await new Promise((resolve) => stream.write('', resolve))
setTimeout(() => process.exit(), LINGER_MS).unref()
