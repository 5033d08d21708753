// The one parser of settings, for the command, `attachSignal` and the Worker.
import { needsCredentials } from '../../base/ice-servers.ts'
import { hasCredentials, type IceServer, isTurnExposed, readIceSetting, type TurnAccess } from '../ice.ts'
import type { Limits } from '../limits.ts'
import {
  amountReader,
  BYTES,
  COUNT,
  type Reader,
  readBoolean,
  readOrigins,
  readRetention,
  readText,
  readToken,
} from './readers.ts'
import { refuseSetting, type Source, type Warn } from './sources.ts'

export type Readers<T> = { readonly [Option in keyof T]-?: Reader<T[Option]> }

/** The settings that every host has. */
export interface CommonSettings extends Limits {
  readonly origins: readonly string[]
  readonly token: string
  readonly ice: readonly IceServer[]
  readonly turnSecret: string
  readonly turnPublic: boolean
}

export const COMMON_READERS: Readers<CommonSettings> = {
  origins: readOrigins,
  token: readToken,
  ice: readIceSetting,
  turnSecret: (given) => readText(given) || undefined,
  turnPublic: readBoolean,
  turnCredentialsPerMinute: amountReader(COUNT, 'refused'),
  connectionsPerAddress: amountReader(COUNT, 'refused'),
  connectionsMax: amountReader(COUNT, 'refused'),
  messagesPerSecond: amountReader(COUNT, 'refused'),
  signalBytesPerSecond: amountReader(BYTES, 'refused'),
  messageBytesMax: amountReader(BYTES, 'refused'),
  unsentBytesMax: amountReader(BYTES, 'warns'),
  linkBytesPerSecond: amountReader(BYTES, 'accepted'),
  logBytesPerSecond: amountReader(BYTES, 'warns'),
  topicsPerConnection: amountReader(COUNT, 'refused'),
  openTopicsMax: amountReader(COUNT, 'refused'),
  subscribersPerTopic: amountReader(COUNT, 'refused'),
  keepBytes: amountReader(BYTES, 'warns'),
  keepBytesPerEnsemble: amountReader(BYTES, 'warns'),
  keepDays: readRetention,
}

/** Returns the settings that `source` has. Throws BadArguments, which names an invalid one. */
export function readSettings<T>(readers: Readers<T>, source: Source, warn: Warn): Partial<T> {
  const settings: Partial<T> = {}
  for (const option of Object.keys(readers) as (keyof T & string)[]) {
    const given = source(option)
    const value = given.value === undefined ? undefined : readers[option](given, warn)
    if (value !== undefined) settings[option] = value
  }
  return settings
}

interface TurnSettings extends TurnAccess {
  /** The fixed servers. */
  readonly ice?: readonly IceServer[] | undefined
  /** True if a function returns further servers for each page. */
  readonly hasIceFunction: boolean
  readonly turnSecret?: string
}

/** Throws BadArguments unless the settings for TURN fit together, and say who may use it. */
export function checkTurn({ ice = [], hasIceFunction, turnSecret, ...access }: TurnSettings, source: Source): void {
  const secret = source('turnSecret')
  const isNeeded = ice.some(needsCredentials)
  if (turnSecret === undefined && isNeeded)
    throw refuseSetting(source('ice'), `needs ${secret.name} for TURN, or the form turn:USER:PASSWORD@HOST`)
  if (turnSecret !== undefined && !isNeeded && !hasIceFunction)
    throw refuseSetting(secret, `needs a turn: URL without a password in ${source('ice').name}`)
  if (!isTurnExposed(access)) return
  const remedy = `set ${source('token').name} or authorize, or accept that with ${source('turnPublic').name}`
  if (turnSecret !== undefined) throw refuseSetting(secret, `would let anyone use your TURN server: ${remedy}`)
  if (hasCredentials(ice))
    throw refuseSetting(source('ice'), `has TURN credentials that every visitor would get: ${remedy}`)
}
