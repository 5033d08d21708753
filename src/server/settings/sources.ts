// Where the settings of a server come from: options, or environment variables.
import { KeeperError } from '../../base/errors.ts'
import { variableOf } from '../limits.ts'

/** One setting as the operator has given it. */
export interface Given {
  /** The option, flag or variable, for messages. These never show the value, which may be secret. */
  readonly name: string
  /** Undefined if the setting is absent. */
  readonly value: unknown
  /** True for a flag or a variable, in which a list or a boolean is text, too. */
  readonly isText: boolean
}

/** Looks up a setting by the name of its option, such as `keepBytes` or `founding.lease`. */
export type Source = (option: string) => Given
export type Warn = (message: string) => void

export const refuseSetting = ({ name }: Pick<Given, 'name'>, why: string): KeeperError =>
  new KeeperError('BadArguments', `${name} ${why}`, { path: name })

/** Removes what environment files leave around a value: white space, a byte order mark and quotes. */
export const unquoted = (text: string): string =>
  text
    .trim()
    .replace(/^(["'])(.*)\1$/s, '$2')
    .trim()

export const fromOptions =
  (options: object): Source =>
  (name) => {
    const value = name.split('.').reduce<unknown>((outer, key) => Reflect.get(outer ?? {}, key), options)
    return { name, value, isText: false }
  }

/**
 * An empty variable counts as unset, because many platforms unset a variable by emptying it. These
 * are the exceptions: if a deployment failed to fill one in, the server would run unprotected, or
 * without its data.
 */
const NEVER_EMPTY: readonly string[] = ['token', 'origins', 'keep']

/** Returns a variable's value, also if an environment file has left text before its name. */
export const variableIn = (env: object, name: string): unknown =>
  Reflect.get(env, name) ?? Reflect.get(env, Object.keys(env).find((key) => nameIn(key) === name) ?? name) ?? undefined

/** Node keeps a file's byte order mark in the first key, and then also an `export` that follows. */
export const nameIn = (key: string): string => key.trim().replace(/^export +/, '')

const textOf = (value: unknown): string => (typeof value === 'object' ? JSON.stringify(value) : String(value))

export const fromVariables =
  (env: object): Source =>
  (option) => {
    const name = variableOf(option)
    const found = variableIn(env, name)
    // The variables of a Worker can also be JSON values.
    const value = found === undefined || Array.isArray(found) ? found : textOf(found)
    const isEmpty = typeof value === 'string' && unquoted(value) === ''
    if (isEmpty && NEVER_EMPTY.includes(option))
      throw refuseSetting({ name }, 'is empty: give it a value, or unset it to run without')
    const [, swallowed] = /(TABKEEPER_\w+) *=/.exec(String(value)) ?? []
    if (swallowed !== undefined)
      throw refuseSetting({ name }, `contains ${swallowed}: close its quotes, and give each variable its own line`)
    return { name, value: isEmpty ? undefined : value, isText: true }
  }
