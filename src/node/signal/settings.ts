// The settings that only the signaling server for Node has, on top of the common parser.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { GrantTerms } from '../../server/bootstrap.ts'
import { readIceSetting } from '../../server/ice.ts'
import { amountReader, COUNT, MILLISECONDS, readBoolean, readText } from '../../server/settings/readers.ts'
import { COMMON_READERS, checkTurn, type Readers, readSettings } from '../../server/settings/settings.ts'
import { type Given, refuseSetting, type Source, unquoted, type Warn } from '../../server/settings/sources.ts'
import { type Address, checkAddress, parseAddress } from '../net/address.ts'
import { isPostgresUrl } from '../stores/node-store.ts'
import type { SignalOptions } from './options.ts'

/** The longest delay that a timer supports, in milliseconds. */
const TIMER_MAX = 2 ** 31 - 1
/** Matches a URL, a connection string, or a variable that was not expanded. */
const NO_FOLDER = /\w{2}:\/\/|^postgres(ql)?:|^[^/\\]+:[^/\\].*@|(^|[\s;])(host|password|dbname) *=|^\$[{(A-Z]|^["']/i
/** Matches a comma in a URL's host, which follows the last `@`. */
const SEVERAL_HOSTS = /^\w+:\/\/([^?]*@)?[^@/?]*,[^@]*$/

/** Reads the location of a store: a folder, or a PostgreSQL URL in a form that providers show. */
export function readPlace(given: Given, warn: Warn): string {
  const place = unquoted(readText(given).replace(/^psql +/, '')).replace(
    /^(?:jdbc:)?(postgres(?:ql)?)(?:\+\w+)?:\/\//i,
    '$1://',
  )
  if (isPostgresUrl(place) && SEVERAL_HOSTS.test(place))
    throw refuseSetting(given, 'names several hosts, but must name one: the primary, or a proxy that leads to it')
  const typed = given.value as string
  const isValid = isPostgresUrl(place) || (place !== '' && !NO_FOLDER.test(place))
  if (isValid && place === typed) return place
  // STORED(0.4): A folder may have any text as its name.
  if (typed !== '' && ['logs/CURRENT', 'CURRENT'].some((file) => existsSync(join(typed, file)))) {
    warn(
      `${given.name} looks mistyped, but a local folder of exactly that name has data, so that folder is used. Move the data with \`tabkeeper backup\`.`,
    )
    return typed
  }
  if (!isValid) throw refuseSetting(given, 'must be a directory, or a URL such as postgres://USER@HOST/DATABASE')
  return place
}

export function readPort(given: Given): number {
  const text = unquoted(String(given.value))
  if (!/^\d{1,5}$/.test(text) || Number(text) > 65_535) throw refuseSetting(given, 'must be a port, from 0 to 65535')
  return Number(text)
}

function readStun(given: Given, warn: Warn): number | Address {
  const { name, value } = given
  if (typeof value === 'object') {
    checkAddress(value as Address, name)
    return value as Address
  }
  if (/^stuns?:/i.test(unquoted(String(value))))
    throw refuseSetting(given, 'must be a port of this server: the URL of another one belongs in ice (--ice)')
  if (typeof value === 'string' && unquoted(value) === '0')
    warn(`${name} is 0, so STUN is answered at a random port. To turn it off, leave the setting out.`)
  return typeof value === 'string' && value.includes(':') ? parseAddress(unquoted(value), name) : readPort(given)
}

function readPath(given: Given): string {
  const path = readText(given)
  if (!/^\/(?!\/)[^?#]*$/.test(path)) throw refuseSetting(given, 'must begin with one /, and have no query')
  return new URL(path, 'http://server').pathname
}

type Settings = Omit<SignalOptions, 'authorize' | 'addressOf' | 'notice'>

const READERS: Readers<Omit<Settings, 'founding'>> = {
  ...COMMON_READERS,
  ice: (given) => (typeof given.value === 'function' ? (given.value as Settings['ice']) : readIceSetting(given)),
  stun: readStun,
  path: readPath,
  data: readPlace,
  keep: readPlace,
  keepDirect: readPlace,
  firstStart: readBoolean,
  heartbeat: amountReader(MILLISECONDS, 'refused', TIMER_MAX),
  openTimeout: amountReader(MILLISECONDS, 'accepted'),
}
const FOUNDING_READERS: Readers<GrantTerms> = {
  youth: amountReader(MILLISECONDS, 'accepted'),
  lease: amountReader(MILLISECONDS, 'accepted', Number.MAX_SAFE_INTEGER),
  keep: amountReader(MILLISECONDS, 'warns'),
  topicsMax: amountReader(COUNT, 'warns'),
}

/** The options that are also flags and variables. */
export const SETTING_NAMES: readonly string[] = [
  ...Object.keys(READERS),
  ...Object.keys(FOUNDING_READERS).map((name) => `founding.${name}`),
]

/** Reads all settings. Throws BadArguments, which names the option, flag or variable. */
export function readSignalSettings(source: Source, warn: Warn, authorize?: SignalOptions['authorize']): Settings {
  const settings = readSettings(READERS, source, warn)
  const { keep, keepDirect, data } = settings
  const isDatabase = isPostgresUrl(keep ?? '')
  for (const option of Object.keys(settings))
    if (option.startsWith('keep') && keep === undefined)
      throw refuseSetting(source(option), `needs ${source('keep').name}, a directory or a database`)
  if (data !== undefined && isPostgresUrl(data)) throw refuseSetting(source('data'), 'must be a directory')
  if (data !== undefined && isDatabase)
    throw refuseSetting(source('data'), 'does not go with PostgreSQL, which records the ensembles for all processes')
  if (keepDirect !== undefined && !(isDatabase && isPostgresUrl(keepDirect)))
    throw refuseSetting(source('keepDirect'), `and ${source('keep').name} must be postgres:// URLs of one database`)
  checkTurn({ ...settings, authorize }, source)
  return { ...settings, founding: readSettings(FOUNDING_READERS, (name) => source(`founding.${name}`), warn) }
}
