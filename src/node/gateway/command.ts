// The command `tabkeeper gateway`.
import { KeeperError } from '../../base/errors.ts'
import { readIceSetting } from '../../server/ice.ts'
import { damageIn, readSize, readText } from '../../server/settings/readers.ts'
import { type Given, refuseSetting, type Source, unquoted } from '../../server/settings/sources.ts'
import {
  explainMissing,
  fromFlags,
  interrupted,
  needed,
  optional,
  parse,
  printWarning,
  refuse,
  withVariables,
} from '../arguments.ts'
import { formatAddress } from '../net/address.ts'
import { holdsReplicaStore, readAddress, readFolder } from '../settings.ts'
import { type EnsembleOptions, Gateway, type GatewayOptions } from './gateway.ts'

const ENSEMBLE_FLAGS = {
  ensemble: { type: 'string' },
  secret: { type: 'string' },
  'secret-bytes': { type: 'string' },
  signal: { type: 'string', multiple: true },
  create: { type: 'string' },
  ice: { type: 'string', multiple: true },
  voters: { type: 'string' },
} as const
const FLAGS = {
  listen: { type: 'string' },
  data: { type: 'string' },
  super: { type: 'string' },
  'enforce-quota': { type: 'boolean' },
  'tree-bytes': { type: 'string' },
  ...ENSEMBLE_FLAGS,
} as const

export async function gateway(args: readonly string[]): Promise<number> {
  const options = gatewayOptionsOf(args)
  const abort = new AbortController()
  const stopped = interrupted().finally(() => abort.abort())
  const starting = Gateway.start({ ...options, abort: abort.signal, notice: printWarning })
  const started = await starting.catch((error: unknown) => {
    // The user interrupted the startup, which is not a failure.
    if (abort.signal.aborted && error instanceof KeeperError && error.code === 'Aborted') return null
    throw error
  })
  if (started === null) return 0
  process.stdout.write(`serving ZooKeeper clients at ${formatAddress(started.address)}\n`)
  const why = await Promise.race([started.ended, stopped])
  // Close even if the replica has stopped by itself, or the open port would keep the process alive.
  await started.close()
  if (why instanceof KeeperError) throw why
  return 0
}

/** Builds the gateway's options from flags, and its secret also from environment variables. */
export function gatewayOptionsOf(args: readonly string[], env: object = process.env): GatewayOptions {
  const { values } = parse(args, FLAGS)
  const flags = fromFlags(values)
  const listen = readAddress(needed(flags('listen')))
  const data = readFolder(needed(flags('data')), printWarning)
  const superDigest = optional(flags('super'), readText)
  if (superDigest !== undefined && !/^[^:]+:[A-Za-z0-9+/]{27}=$/.test(superDigest))
    throw refuse('--super', 'must be USER:HASH, the hash as in a digest ACL')
  const treeBytesMax = optional(flags('treeBytes'), readSize)
  const own = {
    listen,
    data,
    enforceQuota: values['enforce-quota'] ?? false,
    ...(superDigest && { superDigest }),
    ...(treeBytesMax !== undefined && { treeBytesMax }),
  }
  if (values.ensemble !== undefined) return { ...own, ensemble: ensembleOf(flags, env, data) }
  const unused = Object.keys(values).find((flag) => flag in ENSEMBLE_FLAGS)
  if (unused !== undefined) throw refuse(`--${unused}`, 'needs --ensemble')
  return own
}

function ensembleOf(flags: Source, env: object, data: string): EnsembleOptions {
  const name = readExact(needed(flags('ensemble')), data)
  const secret = secretOf(flags, env, data)
  const signal = readUrls(needed(flags('signal')))
  const create = optional(flags('create'), readText) ?? 'never'
  if (create !== 'always' && create !== 'never') throw refuse('--create', 'must be always or never')
  const voters = Number(optional(flags('voters'), readText) ?? 3)
  if (voters !== 1 && voters !== 3 && voters !== 5) throw refuse('--voters', 'must be 1, 3 or 5')
  // Without --ice, the gateway uses the servers that the signaling server announces.
  const iceServers = optional(flags('ice'), readIceSetting)
  return { name, secret, signal, create, voters, ...(iceServers && { iceServers }) }
}

/** Returns the ensemble's secret. A flag overrides both environment variables. */
function secretOf(flags: Source, env: object, data: string): string | Uint8Array {
  const hasFlag = (flags('secret').value ?? flags('secretBytes').value) !== undefined
  const source = hasFlag ? flags : withVariables(flags, env)
  const password = source('secret')
  const bytes = source('secretBytes')
  if (password.value && bytes.value) throw refuseSetting(bytes, `does not go with a password in ${password.name}`)
  if (password.value) return readExact(password, data)
  if (bytes.value) return readSecretBytes(bytes)
  explainMissing(env, ['secret', 'secretBytes'], source)
  throw refuse('--secret', 'is missing: pass it, or set TABKEEPER_SECRET')
}

/** Reads base64 in either alphabet. It may be wrapped, as openssl does after 64 characters. */
function readSecretBytes(given: Given): Uint8Array {
  const text = readText(given).replace(/\s/g, '')
  if (!/^[\w+/-]+={0,2}$/.test(text)) throw refuseSetting(given, 'must be base64')
  const secret = Buffer.from(text, 'base64')
  if (secret.length < 16 || secret.length > 64)
    throw refuseSetting(given, `must have 16 to 64 bytes, but has ${secret.length}`)
  return secret
}

/**
 * Reads an ensemble's name or password. Each of its characters goes into the keys, so a guess about
 * stray ones could start a second, empty ensemble.
 */
function readExact(given: Given, data: string): string {
  const typed = String(given.value)
  const mistake = damageIn(typed) ?? strayIn(typed)
  if (mistake === null) return typed
  // STORED(0.9): A folder may have been created with such a text, and opens with no other.
  if (!holdsReplicaStore(data)) throw refuseSetting(given, mistake)
  printWarning(`${given.name} ${mistake}, unless ${data} was created with this very text.`)
  return typed
}

function strayIn(text: string): string | null {
  if (unquoted(text) !== text) return 'has quotes or white space, such as a line end, around it: remove them'
  return text.includes('\u00a0') ? 'has a no-break space, as text from a web page may: type a plain one' : null
}

/** Reads a list of WebSocket URLs. A comma separates only before a URL, since a token may have one. */
const readUrls = (given: Given): readonly string[] =>
  [given.value].flat().flatMap((value) => readText({ ...given, value }).split(/[\s,]+(?=wss?:\/\/)/i))
