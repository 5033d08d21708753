// Argument parsing and signal handling, shared by all subcommands of `tabkeeper`.
import { type ParseArgsConfig, parseArgs } from 'node:util'
import { KeeperError } from '../base/errors.ts'
import { probablyMeant } from '../base/probably-meant.ts'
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

export function needed(value: string | undefined, argument: string): string {
  if (value === undefined || value === '') throw refuse(argument, 'is missing')
  return value
}

export function positive(text: string, argument: string, least: 0 | 1 = 1): number {
  const value = Number(text)
  if (text.trim() === '' || !Number.isSafeInteger(value) || value < least)
    throw refuse(argument, least === 1 ? 'must be a whole number above 0' : 'must be a whole number, or 0')
  return value
}

/** Turns `--address-header` into the option `addressOf`, for spreading into a server's options. */
export function addressFrom(
  header: string | undefined,
  argument = '--address-header',
): { readonly addressOf?: ReturnType<typeof addressInHeader> } {
  if (header === undefined) return {}
  if (!/^[\w-]+$/.test(header)) throw refuse(argument, 'must be the name of a header, such as x-real-ip')
  return { addressOf: addressInHeader(header) }
}

/** Resolves at the first SIGTERM or SIGINT. The same signal again ends the process immediately. */
export function interrupted(): Promise<null> {
  return new Promise((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve(null))
  })
}
