// The readers of addresses and places, which need Node. All commands share them.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { damageIn, readText } from '../server/settings/readers.ts'
import { type Given, refuseSetting, unquoted, type Warn } from '../server/settings/sources.ts'
import { FOUNDED, KEPT_SUBFOLDER, REPLICA } from './leveldb/own-files.ts'
import { type Address, parseAddress, parseAddresses } from './net/address.ts'
import { isPostgresUrl } from './stores/node-store.ts'

const ZOOKEEPER_PORT = 2181

/** Matches a URL or a connection string. */
const NO_FOLDER = /\w{2}:\/\/|^postgres(ql)?:|^[^/\\]+:[^/\\].*@|(^|[\s;])(host|password|dbname) *=|^["']/i
/** Matches a variable or a `~` that no shell has expanded. */
const UNEXPANDED = /^\$[{(A-Z]|^~/i
/** Matches a comma in a URL's host, which follows the last `@`. */
const SEVERAL_HOSTS = /^\w+:\/\/([^?]*@)?[^@/?]*,[^@]*$/

/** Reads `HOST:PORT`. */
export const readAddress = (given: Given): Address => parseAddress(readText(given), given.name)

/** Reads the address of a ZooKeeper server, whose port may be left out. */
export const readServer = (given: Given): Address => parseAddress(readText(given), given.name, ZOOKEEPER_PORT)

export const readServers = (given: Given): readonly Address[] =>
  [given.value].flat().flatMap((value) => parseAddresses(readText({ ...given, value }), given.name, ZOOKEEPER_PORT))

export function readPort(given: Given): number {
  const text = unquoted(String(given.value))
  if (!/^\d{1,5}$/.test(text) || Number(text) > 65_535) throw refuseSetting(given, 'must be a port, from 0 to 65535')
  return Number(text)
}

const holdsDatabase = (folder: string, places: readonly string[]): boolean =>
  places.some((place) => existsSync(join(folder, place, 'CURRENT')))

/** True if a replica's database lies in this folder, or in its subfolder. */
export const holdsReplicaStore = (folder: string): boolean => holdsDatabase(folder, ['', REPLICA.subfolder])

const holdsStore = (folder: string): boolean =>
  holdsReplicaStore(folder) || holdsDatabase(folder, ['logs', FOUNDED.subfolder, join(KEPT_SUBFOLDER, 'logs')])

/** Reads the location of a store: a folder, or a PostgreSQL URL in a form that providers show. */
export function readPlace(given: Given, warn: Warn): string {
  return readLocation(given, warn, (place) => {
    if (!isPostgresUrl(place)) return folderMistake(place, ', or a URL such as postgres://USER@HOST/DATABASE')
    return SEVERAL_HOSTS.test(place)
      ? 'names several hosts, but must name one: the primary, or a proxy that leads to it'
      : null
  })
}

export const readFolder = (given: Given, warn: Warn): string => readLocation(given, warn, folderMistake)

function folderMistake(place: string, alternative = ''): string | null {
  if (place === '' || NO_FOLDER.test(place)) return `must be a directory${alternative}`
  if (UNEXPANDED.test(place)) return 'begins with a ~ or a variable, which only a shell expands: write the whole path'
  return damageIn(place)
}

function readLocation(given: Given, warn: Warn, mistakeIn: (place: string) => string | null): string {
  const { name, value: typed } = given
  if (typeof typed !== 'string') throw refuseSetting(given, 'must be a string')
  const place = unquoted(unquoted(typed).replace(/^psql +/, '')).replace(
    /^(?:jdbc:)?(postgres(?:ql)?)(?:\+\w+)?:\/\//i,
    '$1://',
  )
  const mistake = mistakeIn(place)
  if (mistake === null && place === typed) return place
  // STORED(0.9): A folder may have any text as its name.
  if (typed !== '' && holdsStore(typed)) {
    warn(
      `${name} looks mistyped, but a local folder of exactly that name has data, so that folder is used. Move the data to the place that you meant.`,
    )
    return typed
  }
  if (mistake !== null) throw refuseSetting(given, mistake)
  return place
}
