// Argument parsing and signal handling, shared by all subcommands of `tabkeeper`.
import { type ParseArgsConfig, parseArgs } from 'node:util'
import { KeeperError } from '../base/errors.ts'
import { probablyMeant } from '../base/probably-meant.ts'
import { flagOf } from '../server/limits.ts'
import { type Reader, readText } from '../server/settings/readers.ts'
import { fromVariables, type Given, type Source, type Warn } from '../server/settings/sources.ts'
import { checkVariables } from '../server/settings/variables.ts'
import { addressInHeader } from './net/address.ts'

export type Flags = NonNullable<ParseArgsConfig['options']>
type Parsed<Options extends Flags> = ReturnType<
  typeof parseArgs<{ options: Options; strict: true; allowPositionals: boolean }>
>

export const refuse = (argument: string, why: string): KeeperError =>
  new KeeperError('BadArguments', `${argument} ${why}`, { path: argument })

export function parse<const O extends Flags>(args: readonly string[], options: O, allowPositionals = false): Parsed<O> {
  try {
    return parseArgs({ args: [...args], options, strict: true, allowPositionals })
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error)
    // Node's message would show the argument, which may be part of a token or a password.
    if (message.startsWith('Unexpected argument'))
      throw new KeeperError('BadArguments', 'an argument belongs to no flag: put a value with blanks in quotes')
    const [, unknown] = /^Unknown option '(-[^' ]+)/.exec(message) ?? []
    if (unknown === undefined) throw new KeeperError('BadArguments', message, { cause: error })
    const known = Object.keys(options)
    const meant = probablyMeant(unknown, Object.fromEntries(known.map((name) => [name, ''])))
    throw refuse(
      unknown,
      meant === null ? `is unknown: there are --${known.join(', --')}` : `is unknown: did you mean --${meant}?`,
    )
  }
}

/** Hides the invitations in a message, which a user may have put in place of any argument. */
export const withoutLinks = (message: string): string => message.replace(/tk1-[\w-]+/g, '***')

/** Writes a warning or a notice of a command to stderr. */
export const printWarning: Warn = (message) => void process.stderr.write(`${message}\n`)

/** Looks up settings among the parsed flags. */
export const fromFlags =
  (values: Readonly<Record<string, unknown>>): Source =>
  (option) => ({ name: `--${flagOf(option)}`, value: values[flagOf(option)], isText: true })

/** Falls back on environment variables. A setting that is in neither has the name of its flag. */
export const withVariables =
  (flags: Source, env: object): Source =>
  (option) => {
    const flag = flags(option)
    if (flag.value !== undefined) return flag
    const variable = fromVariables(env)(option)
    return variable.value === undefined ? flag : variable
  }

/**
 * Throws BadArguments if a misspelt or garbled variable is the reason why these settings are
 * missing. Other variables are not reported, because they may belong to another command.
 */
export const explainMissing = (env: object, options: readonly string[], source: Source): void =>
  checkVariables(env, options, source, () => undefined)

export function needed(given: Given): Given {
  if (given.value === undefined || given.value === '') throw refuse(given.name, 'is missing')
  return given
}

/** Reads a setting that may be absent. */
export const optional = <T>(given: Given, read: Reader<T>): T | undefined =>
  given.value === undefined ? undefined : read(given, printWarning)

/** Turns `--address-header` into the option `addressOf`, for spreading into a server's options. */
export function addressFrom(given: Given): { readonly addressOf?: ReturnType<typeof addressInHeader> } {
  const header = optional(given, readText)
  if (header === undefined) return {}
  if (!/^[\w-]+$/.test(header)) throw refuse(given.name, 'must be the name of a header, such as x-real-ip')
  return { addressOf: addressInHeader(header) }
}

/** Resolves at the first SIGTERM or SIGINT. The same signal again ends the process immediately. */
export function interrupted(): Promise<null> {
  return new Promise((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve(null))
  })
}
