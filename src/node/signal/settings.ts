// The settings that only the signaling server for Node has, on top of the common parser.
import type { GrantTerms } from '../../server/bootstrap.ts'
import { type IceServer, readIceSetting } from '../../server/ice.ts'
import { amountReader, COUNT, MILLISECONDS, readBoolean, readText } from '../../server/settings/readers.ts'
import { COMMON_READERS, checkTurn, type Readers, readSettings } from '../../server/settings/settings.ts'
import { type Given, refuseSetting, type Source, unquoted, type Warn } from '../../server/settings/sources.ts'
import { type Address, checkAddress, parseAddress } from '../net/address.ts'
import { readFolder, readPlace, readPort } from '../settings.ts'
import { isPostgresUrl } from '../stores/node-store.ts'
import type { SignalOptions } from './options.ts'

/** The longest delay that a timer supports, in milliseconds. */
const TIMER_MAX = 2 ** 31 - 1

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
  data: readFolder,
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
  const { keep, keepDirect, data, ice } = settings
  const isDatabase = isPostgresUrl(keep ?? '')
  for (const option of Object.keys(settings))
    if (option.startsWith('keep') && keep === undefined)
      throw refuseSetting(source(option), `needs ${source('keep').name}, a directory or a database`)
  if (data !== undefined && isDatabase)
    throw refuseSetting(source('data'), 'does not go with PostgreSQL, which records the ensembles for all processes')
  if (keepDirect !== undefined && !(isDatabase && isPostgresUrl(keepDirect)))
    throw refuseSetting(source('keepDirect'), `and ${source('keep').name} must be postgres:// URLs of one database`)
  const hasIceFunction = typeof ice === 'function'
  checkTurn(
    { ...settings, ice: hasIceFunction ? [] : (ice as readonly IceServer[]), hasIceFunction, authorize },
    source,
  )
  return { ...settings, founding: readSettings(FOUNDING_READERS, (name) => source(`founding.${name}`), warn) }
}
